//! Generates the table and the lists of `docs/reference/ports-and-permissions.md`.

use std::collections::BTreeSet;

use pgha_install::roles::descriptor::Port;
use pgha_install::roles::{operator_commands, registry};
use pgha_interface::{check_page, table};
use pgha_inventory::Role;

/// Every optional service, and a network of its own for each key that opens a port.
const INVENTORY: &str = r#"
hosts = [
    { name = "member", address = "192.0.2.1", roles = ["postgres"] },
    { name = "zookeeper", address = "192.0.2.2", roles = ["zookeeper"] },
    { name = "balancer", address = "192.0.2.3", roles = ["haproxy"] },
    { name = "archive", address = "192.0.2.4", roles = ["archive"] },
]
archive = { kind = "pgbackrest", second_repository = false }
[postgres]
clients = ["10.1.0.0/16"]
superuser = ["10.2.0.0/16"]
[haproxy]
stats_networks = ["10.3.0.0/16"]
[rest]
allowlist = ["10.4.0.0/16"]
[pooler]
"#;

const NETWORKS: [(&str, &str); 4] = [
    ("10.1.0.0/16", "`clients`"),
    ("10.2.0.0/16", "`superuser`"),
    ("10.3.0.0/16", "`stats_networks`"),
    ("10.4.0.0/16", "`allowlist`"),
];

/// Every port is open to its own host, so the table omits these.
const LOOPBACK: [&str; 2] = ["127.0.0.0/8", "::1/128"];

/// The service and its protection. A new port fails the test until it is described here.
fn describe(port: &Port) -> (&'static str, &'static str) {
    const ZOOKEEPER_TLS: &str = "mutual TLS with the ZooKeeper CA";
    const POOLED: &str = "TLS, SCRAM, `clients` and `hba`; the console admits only members";
    const PROXIED: &str = "[`clients`](../guides/security.md#through-haproxy), then PostgreSQL's";
    match port.number {
        5432 if port.unit == "haproxy.service" => ("HAProxy, writes", PROXIED),
        5432 => ("PostgreSQL", "TLS and SCRAM; replication and rewind also need a client certificate"),
        5433 => ("HAProxy, reads", PROXIED),
        6432 => ("PgBouncer, writes; with `[pooler]`", POOLED),
        6433 => ("PgBouncer, reads; with `[pooler]`", POOLED),
        6434 => ("HAProxy's drain service; with `[pooler]`", "mutual TLS"),
        16432 | 16433 => ("HAProxy, for its PgBouncer; with `[pooler]`", "listens on loopback"),
        19187 => ("`postgres_exporter`, for its agent", "listens on loopback"),
        7000 => ("HAProxy statistics and metrics", "TLS, a password and `stats_networks`; read-only"),
        8008 => ("REST API", "TLS; all but health checks need a [password or a certificate](rest.md#access)"),
        8432 => ("pgBackRest", "mutual TLS"),
        2181 => ("unused; ZooKeeper's plaintext port", "closed"),
        2281 => ("ZooKeeper", "mutual TLS with the ZooKeeper CA; ACLs on the cluster's znodes"),
        2888 => ("ZooKeeper quorum", ZOOKEEPER_TLS),
        3888 => ("ZooKeeper election", ZOOKEEPER_TLS),
        other => panic!("describe port {other} of {} in {}", port.unit, file!()),
    }
}

fn hosts(role: Role) -> &'static str {
    match role {
        Role::Postgres => "members",
        Role::Zookeeper => "ZooKeeper hosts",
        Role::Haproxy => "balancers",
        Role::Archive => "archive host",
    }
}

fn open_to(port: &Port) -> String {
    let roles: BTreeSet<Role> = port.allowed_roles.iter().copied().collect();
    let role = |role: Role| {
        let sites = if port.spans_sites && port.required_by.contains(&role) { " of both sites" } else { "" };
        format!("{}{sites}", hosts(role))
    };
    let key = |network: String| match NETWORKS.iter().find(|(example, _)| *example == network) {
        Some((_, key)) => (*key).to_owned(),
        None => panic!("port {} admits {network}, which is not in NETWORKS", port.number),
    };
    let networks =
        port.allowed_networks.iter().map(ToString::to_string).filter(|it| !LOOPBACK.contains(&it.as_str())).map(key);
    let sources: Vec<String> = roles.into_iter().map(role).chain(networks).collect();
    if sources.is_empty() { "no other host".to_owned() } else { sources.join(", ") }
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<BTreeSet<_>>().iter().map(|item| format!("- `{item}`\n")).collect()
}

#[test]
fn released_ports_and_permissions() {
    let cluster = pgha_inventory::parse("ports.toml", INVENTORY).unwrap();
    let mut ports = Vec::new();
    for role in Role::ALL {
        for port in cluster.with(role).flat_map(|host| registry::ports(&cluster, host)) {
            let (service, protection) = describe(&port);
            let (number, on) = (port.number.to_string(), hosts(role).to_owned());
            ports.push([number, on, service.to_owned(), protection.to_owned(), open_to(&port)]);
        }
    }
    let (mut commands, mut units) = (Vec::new(), Vec::new());
    for command in operator_commands() {
        commands.push(match command.rsplit_once(' ') {
            Some((verb, unit)) if registry::services().any(|service| service.unit == unit) => {
                units.push(unit.to_owned());
                format!("{verb} UNIT")
            }
            Some(_) => command,
            // sudo allows any arguments if the rule has none.
            None => format!("{command} ANY ARGUMENTS"),
        });
    }
    let ports = table(["Port", "On", "Service", "Protection", "Open to"], ports);
    check_page("ports-and-permissions", [("ports", ports), ("commands", list(commands)), ("units", list(units))]);
}
