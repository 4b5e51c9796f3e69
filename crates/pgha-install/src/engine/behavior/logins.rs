//! Who may log in, from where, to what and how.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use pgha_behavior::Difference;
use pgha_behavior::logins::{Balancer, Comparison, OwnLines, Server};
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
        Box::pin(source(it)).await?
    } else {
        Box::pin(members(it, cluster, secrets, &running)).await?
    };
    let old = running.server(it.old.version);
    let rules: Vec<_> = new.servers.iter().chain([&old]).flat_map(Server::rules).collect();
    let mut catalog = Box::pin(access::catalog(remote, &psql, rules)).await?;
    planned::remove_own_roles(&mut catalog, secrets);
    let hosts = &planned::own_addresses(cluster);
    let own_lines = match it.kind {
        Kind::Adoption => OwnLines::New,
        Kind::Return => OwnLines::Old,
        _ => OwnLines::Both,
    };
    let compare = |server: &Server| {
        Comparison { catalog: &catalog, old: &old, new: server, balancers: &new.balancers, hosts, own_lines }
            .differences()
    };
    let mut found: Vec<Difference> = new.servers.iter().flat_map(compare).collect();
    // A source gets back the TLS that it had.
    if it.kind != Kind::Return && old.has_tls() && !new.servers.iter().all(Server::has_tls) {
        let remedy = "set postgres.tls to \"require\" or \"allow\"";
        found.push(Difference::new("login", "tls", "the new side offers no TLS", remedy));
    }
    if it.kind == Kind::Adoption && running.awaits_reload {
        let what = "pg_hba.conf has changed since the source read it, so the move would put other rules into effect";
        found.push(Difference::new("login", "reload", what, "review the file, and reload the source"));
    }
    found.sort();
    found.dedup_by(|first, second| first.name == second.name);
    Ok(found)
}

/// The source's standbys, or else the record of its primary. Patroni may give a standby other rules until it is promoted.
async fn source(it: &Move<'_>) -> Result<NewSide, Failure> {
    let mut side = NewSide::default();
    for new in &it.new {
        let has_patroni = matches!(new.manager, Manager::Source(source) if source.patroni_config.is_some());
        let access = match &new.standby {
            Some(standby) if !has_patroni => Some(Access::read(new.remote, &Psql::of_server(standby)).await?),
            _ => Access::recall(new.remote).await?,
        };
        side.servers.extend(access.map(|access| access.server(new.version)));
    }
    Ok(side)
}

async fn members(it: &Move<'_>, cluster: &Cluster, secrets: &Secrets, old: &Access) -> Result<NewSide, Failure> {
    let lines = if it.kind == Kind::NewMember { installed(it).await? } else { planned::wanted_lines(cluster, secrets) };
    // Outside an adoption, the balancers stay in front of both sides, and `samenet` keeps meaning the members' subnets.
    let server = match it.kind {
        Kind::Adoption => {
            let interfaces = try_join_all(it.new.iter().map(|new| access::interfaces(new.remote))).await?;
            let servers = interfaces.iter().map(|own| planned::member(cluster, &lines, old, own)).collect();
            let by_host: BTreeMap<_, _> = it.new.iter().map(|new| new.remote.name()).zip(interfaces).collect();
            return Ok(NewSide { servers, balancers: planned::balancers(cluster, &by_host) });
        }
        Kind::SiteSwitchover => planned::member(cluster, &lines, old, &old.interfaces),
        _ => old.with(planned::rules(&lines, cluster.version, old)),
    };
    Ok(NewSide { servers: vec![server], balancers: Vec::new() })
}

/// The lines of the inventory as it was last applied. Later changes reach the old members in the same run as the new one.
async fn installed(it: &Move<'_>) -> Result<Vec<String>, Failure> {
    let (remote, path) = (it.old.remote, planned::AGENT_CONFIG);
    let files = Box::pin(files::read(&remote.session, &[path])).await.map_err(|error| remote.broken(STEP, &error))?;
    let text = files.get(path).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    text.and_then(planned::installed_lines).ok_or_else(|| remote.failure(STEP, format!("{path} is missing or invalid")))
}
