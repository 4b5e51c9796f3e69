//! Renders `pgbackrest.conf`, for the repository host and for members.

use serde::Serialize;

use super::names::CONFIG;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Host, PGBACKREST_PORT};
use crate::roles::blueprint::HostContext;
use crate::roles::template::{RenderError, Template};

static PGBACKREST_CONF: Template =
    Template::new("pgbackrest.conf", include_str!("../../../templates/pgbackrest.conf.tera"));

#[derive(Serialize)]
struct Values<'a> {
    repository: bool,
    keep_full: u32,
    /// Members obtain it from the repository host.
    passphrase: Option<&'a str>,
    archive_address: &'a str,
    tls_port: u16,
    clients: Vec<&'a str>,
    stanza: &'a str,
    members: Vec<Member<'a>>,
    port: u16,
}

/// A member, as `pgN-*` options. It has no address if it is the local host.
#[derive(Serialize)]
struct Member<'a> {
    number: usize,
    address: Option<&'a str>,
    data_dir: String,
}

pub(super) fn render(
    context: &HostContext<'_>,
    repository_host: &str,
    keep_full: u32,
    encrypt: bool,
) -> Result<String, RenderError> {
    PGBACKREST_CONF.render(&values(context, repository_host, keep_full, encrypt))
}

/// The resolved path of a member's data directory. pgBackRest fails if PostgreSQL reports a different one.
fn data_dir(context: &HostContext<'_>, host: &Host) -> String {
    let found = context.all.get(host.name.as_str()).and_then(|facts| facts.data_dir.as_ref());
    let found = found.map(|found| found.path.clone());
    // An unreachable host keeps its previous path.
    found.or_else(|| configured_data_dir(context.facts, host)).unwrap_or_else(|| context.cluster.data_dir())
}

/// The data directory of `host` in the installed configuration that `facts` contains.
fn configured_data_dir(facts: &Facts, host: &Host) -> Option<String> {
    let text = facts.files.get(CONFIG)?.text.as_ref()?;
    let setting = |line: &'_ str| line.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    let settings: Vec<(String, String)> = text.lines().filter_map(setting).collect();
    let (key, _) = settings.iter().find(|(key, value)| key.ends_with("-host") && *value == host.cluster_address)?;
    let path = format!("{}-path", key.strip_suffix("-host")?);
    settings.iter().find(|(key, _)| *key == path).map(|(_, value)| value.clone())
}

fn values<'a>(context: &'a HostContext<'_>, repository_host: &'a str, keep_full: u32, encrypt: bool) -> Values<'a> {
    let cluster = context.cluster;
    let repository = context.host.has(Role::Archive);
    let members = if repository {
        // The host's own PostgreSQL comes first: `archive-push` and `archive-get` work on pg1.
        let mut hosts: Vec<_> = cluster.with(Role::Postgres).collect();
        hosts.sort_by_key(|host| host.name != context.host.name);
        hosts
            .into_iter()
            .enumerate()
            .map(|(index, host)| Member {
                number: index + 1,
                address: (host.name != context.host.name).then_some(host.cluster_address.as_str()),
                data_dir: data_dir(context, host),
            })
            .collect()
    } else {
        vec![Member { number: 1, address: None, data_dir: data_dir(context, context.host) }]
    };
    let clients = if repository {
        cluster.with(Role::Postgres).map(|host| host.name.as_str()).collect()
    } else {
        vec![repository_host]
    };
    Values {
        repository,
        keep_full,
        passphrase: encrypt.then(|| context.blueprint.secrets.repository_passphrase()),
        archive_address: cluster
            .hosts
            .iter()
            .find(|host| host.name.as_str() == repository_host)
            .map_or("", |host| host.cluster_address.as_str()),
        tls_port: PGBACKREST_PORT,
        clients,
        stanza: cluster.name.as_str(),
        members,
        port: cluster.port,
    }
}
