//! The text of a new inventory, with comments.

use std::path::PathBuf;

use pgha_core::postgres::version::PgVersion;
use pgha_inventory::network::{Families, Network};

use super::host::HostArgument;
use super::layout::{Layout, PlacedHost};

/// What the operator asked for.
pub(crate) struct Request<'a> {
    pub(crate) hosts: &'a [HostArgument],
    /// Hosts that get a balancer for their own applications.
    pub(crate) app_hosts: &'a [HostArgument],
    pub(crate) virtual_ip: Option<&'a str>,
    pub(crate) name: Option<&'a str>,
    pub(crate) postgres: Option<PgVersion>,
    pub(crate) ssh_user: Option<&'a str>,
    pub(crate) ssh_key: Option<PathBuf>,
    pub(crate) known_hosts: Option<PathBuf>,
    pub(crate) pooler: bool,
    pub(crate) database: &'a str,
    pub(crate) clients: &'a [String],
}

impl Request<'_> {
    pub(crate) fn name(&self) -> &str {
        self.name.unwrap_or("main")
    }
}

/// Which version needs no additional package source.
pub(super) const SHIPPED_VERSIONS: &str = "Debian 12 ships PostgreSQL 15, and Debian 13 ships 17";

const HAPROXY_PORTS: &str = "\
# PostgreSQL uses port 5432 on the same hosts, so HAProxy needs other ports: one for the primary, one for the standbys.
port = 5000
read_port = 5001
";

const LOCAL: &str =
    "# Applications connect to the HAProxy on their own host. Give each such host the role `haproxy`.\nlocal = true\n";

/// The failures that the cluster or its clients do not survive.
pub(crate) fn warnings(request: &Request<'_>, layout: &Layout<'_>) -> Vec<String> {
    let is_multi_host = request.virtual_ip.is_none() && request.app_hosts.is_empty() && layout.balancers().count() > 1;
    let multi_host = "clients must list all balancers, and some wait for a minute or more if theirs is lost or isolated; \
                      use --virtual-ip if the hosts share a subnet, or else --app-host";
    layout.warnings().into_iter().chain(is_multi_host.then(|| multi_host.to_owned())).collect()
}

/// `schema` is the path of the JSON Schema, for editors.
pub(crate) fn render(request: &Request<'_>, layout: &Layout<'_>, schema: Option<&str>) -> String {
    let schema = schema.map(|path| format!("#:schema {path}\n")).unwrap_or_default();
    // Names are not validated yet, and must not end the comment.
    let warnings: String =
        warnings(request, layout).iter().map(|text| format!("# Warning: {}.\n", text.escape_debug())).collect();
    let (name, postgres, database) =
        (quote(request.name()), request.postgres.unwrap_or_default(), quote(request.database));
    let (ssh, pooler) = (ssh(request), if request.pooler { "[pooler]" } else { "# [pooler]" });
    let ports = if layout.has_haproxy_on_members() { HAPROXY_PORTS } else { "" };
    let path = if request.app_hosts.is_empty() { virtual_ip(request) } else { LOCAL.to_owned() };
    let clients = (!request.clients.is_empty()).then(|| list(request.clients.iter().map(String::as_str)));
    let clients = setting("clients", clients, r#"["192.0.2.0/24"]"#);
    let is_ipv6 = |network: &String| Network::parse(network).is_some_and(|it| !Families::Ipv4.serves(it));
    let ipv6 = if request.clients.iter().any(is_ipv6) { "# Listen on IPv6, too.\nipv6 = true\n" } else { "" };
    let hosts: String = layout.hosts.iter().map(host).collect();
    format!(
        r#"{schema}# An inventory for pgha-install. All keys are described in docs/reference/inventory.md.
{warnings}
[cluster]
name = {name}
# The major version; `pgha-install upgrade --major` raises it later. {SHIPPED_VERSIONS};
# other versions need the section [postgres.repository]. On other distributions, name the version that you have installed.
postgres = {postgres}
# Leader lease: "fast" (one rack), "balanced" or "wide" (several sites). `pgha-install check` measures what suits.
# timing = "balanced"
# Seconds to wait for an unresponsive primary, up to 60. Raise it if your virtual machines are paused at times.
# failover_delay = 0
# Commits wait for: a standby if one is available ("on"), a standby in any case ("strict"), the fastest standby
# ("quorum"), or none ("off"). The default is "strict" with three or more members, and "on" with fewer.
# synchronous = "strict"
{ipv6}
{ssh}
[haproxy]
{ports}{path}
# PgBouncer beside each HAProxy, on ports 6432 (writes) and 6433 (reads). Its clients wait during a switchover.
{pooler}

[postgres]
# Networks that may connect, on any port. The default is "samenet": the subnets of the members and balancers.
{clients}

# On Debian and Ubuntu, install PostgreSQL from apt.postgresql.org.
# [postgres.repository]

# Settings of postgresql.conf.
# [postgres.parameters]
# max_connections = 300

# The installer creates each database and its owner, and writes the password to the secrets file beside this one.
[[databases]]
name = {database}

# Keep the number of ZooKeeper hosts odd. Each host with the role `archive` stores all backups and WAL.
# Add `cluster_address` if the hosts reach each other at another address than the one for SSH.{hosts}"#
    )
}

/// The key `virtual_ip` of `[haproxy]`.
pub(crate) fn virtual_ip(request: &Request<'_>) -> String {
    let key = setting("virtual_ip", request.virtual_ip.map(quote), r#""192.0.2.100""#);
    format!(
        "# An unused address in the hosts' subnet that follows a healthy HAProxy. It does not work in most cloud networks.\n{key}\n"
    )
}

/// The section `[ssh]`.
pub(crate) fn ssh(request: &Request<'_>) -> String {
    let user = setting("user", request.ssh_user.map(quote), r#""admin""#);
    let key = request.ssh_key.as_ref().map(|key| quote(&key.to_string_lossy()));
    let key = setting("key", key, r#""~/.ssh/id_ed25519""#);
    let known_hosts = request.known_hosts.as_ref().map(|file| quote(&file.to_string_lossy()));
    let known_hosts = known_hosts.map(|file| format!("known_hosts = {file}\n")).unwrap_or_default();
    format!(
        "# The user must be root or have sudo. The defaults come from ~/.ssh/config, ssh-agent and your OpenSSH keys.
[ssh]
{user}
{key}
{known_hosts}"
    )
}

fn host(host: &PlacedHost<'_>) -> String {
    let HostArgument { user, address, port, .. } = host.argument;
    let (name, roles) = (quote(&host.name), list(host.roles.iter().map(|role| role.as_str())));
    let user = user.as_deref().map(|user| format!("ssh.user = {}\n", quote(user))).unwrap_or_default();
    let port = port.map(|port| format!("ssh.port = {port}\n")).unwrap_or_default();
    format!("\n[[hosts]]\nname = {name}\naddress = {}\nroles = {roles}\n{user}{port}", quote(address))
}

/// A key with its value, or else commented out with an example.
fn setting(key: &str, value: Option<String>, example: &str) -> String {
    value.map_or_else(|| format!("# {key} = {example}"), |value| format!("{key} = {value}"))
}

fn quote(text: &str) -> String {
    toml::Value::from(text).to_string()
}

fn list<'a>(items: impl Iterator<Item = &'a str>) -> String {
    format!("[{}]", items.map(quote).collect::<Vec<_>>().join(", "))
}
