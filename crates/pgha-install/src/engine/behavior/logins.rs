//! Who may log in, from where, to what and how.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures_util::future::try_join_all;
use pgha_behavior::Difference;
use pgha_behavior::logins::{Balancer, Comparison, Server};
use pgha_inventory::model::Cluster;

use super::sides::{Kind, Manager, Move, STEP};
use crate::credentials::secrets::Secrets;
use crate::host::access::{self, Access};
use crate::host::files;
use crate::host::sql::Psql;
use crate::output::event::Failure;
use crate::roles::access as planned;

/// What will serve, in the terms of the model.
#[derive(Default)]
struct NewSide {
    servers: Vec<Server>,
    balancers: Vec<Balancer>,
    ignored: Vec<IpAddr>,
}

pub(super) async fn differences(it: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    let mut managers = it.new.iter().map(|new| new.manager).chain([it.old.manager]);
    let Some(Manager::Pgha { cluster, secrets }) = managers.find(|manager| matches!(manager, Manager::Pgha { .. }))
    else {
        return Ok(Vec::new());
    };
    let (remote, psql) = (it.old.remote, it.old.psql());
    let running = Box::pin(Access::read(remote, &psql)).await?;
    if it.kind == Kind::Adoption && it.carries {
        Box::pin(running.record(remote)).await?;
    }
    let new = if it.kind == Kind::Return {
        Box::pin(source(it, cluster)).await?
    } else {
        Box::pin(members(it, cluster, secrets, &running)).await?
    };
    let old = running.server(it.old.version);
    let rules: Vec<_> = new.servers.iter().chain([&old]).flat_map(Server::rules).collect();
    let mut catalog = Box::pin(access::catalog(remote, &psql, rules)).await?;
    planned::remove_own_roles(&mut catalog, secrets);
    let compare = |server: &Server| {
        Comparison { catalog: &catalog, old: &old, new: server, balancers: &new.balancers, ignored: &new.ignored }
            .differences()
    };
    let mut found: Vec<Difference> = new.servers.iter().flat_map(compare).collect();
    // A source gets back the TLS that it had.
    if it.kind != Kind::Return && old.has_tls() && !new.servers.iter().all(Server::has_tls) {
        let remedy = "set postgres.tls to \"require\" or \"allow\"";
        found.push(Difference::new("login", "tls", "the new side offers no TLS", remedy));
    }
    found.sort();
    found.dedup_by(|first, second| first.name == second.name);
    Ok(found)
}

/// The source's standbys, or else the record of its primary.
async fn source(it: &Move<'_>, cluster: &Cluster) -> Result<NewSide, Failure> {
    let mut side = NewSide { ignored: planned::own_addresses(cluster), ..NewSide::default() };
    for new in &it.new {
        let access = match &new.standby {
            Some(standby) => Some(Access::read(new.remote, &Psql::of_server(standby)).await?),
            None => Access::recall(new.remote).await?,
        };
        side.servers.extend(access.map(|access| access.server(new.version)));
    }
    Ok(side)
}

async fn members(it: &Move<'_>, cluster: &Cluster, secrets: &Secrets, old: &Access) -> Result<NewSide, Failure> {
    let lines = if it.kind == Kind::NewMember { installed(it).await? } else { planned::wanted_lines(cluster, secrets) };
    if it.kind != Kind::Adoption {
        // The balancers stay in front of both sides, and `samenet` keeps meaning the members' subnets.
        let servers = it.new.first().map(|new| planned::member(cluster, new.version, &lines, old, &old.interfaces));
        return Ok(NewSide {
            servers: servers.into_iter().collect(),
            ignored: planned::own_addresses(cluster),
            ..NewSide::default()
        });
    }
    let interfaces = try_join_all(it.new.iter().map(|new| access::interfaces(new.remote))).await?;
    let servers = interfaces.iter().map(|own| planned::member(cluster, cluster.version, &lines, old, own)).collect();
    let by_host: BTreeMap<_, _> = it.new.iter().map(|new| new.remote.name()).zip(interfaces).collect();
    Ok(NewSide { servers, balancers: planned::balancers(cluster, &by_host), ..NewSide::default() })
}

/// The lines of the inventory as it was last applied. Later changes reach the old members in the same run as the new one.
async fn installed(it: &Move<'_>) -> Result<Vec<String>, Failure> {
    let (remote, path) = (it.old.remote, planned::AGENT_CONFIG);
    let files = Box::pin(files::read(&remote.session, &[path])).await.map_err(|error| remote.broken(STEP, &error))?;
    let text = files.get(path).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    text.and_then(planned::installed_lines).ok_or_else(|| remote.failure(STEP, format!("{path} is missing or invalid")))
}
