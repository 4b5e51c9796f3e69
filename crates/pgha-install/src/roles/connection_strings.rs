//! The libpq and JDBC connection strings that the installer prints for the balancers' ports.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use pgha_inventory::address::HostAddress;
use pgha_inventory::model::{ClientPath, Cluster, Database};
use pgha_inventory::{Role, Tls};

use super::blueprint::Blueprint;
use super::client_timeouts::ClientTimeouts;
use super::haproxy::names::CA_FILE;

/// Connection strings for the first database of the inventory.
pub(crate) struct ConnectionStrings<'a> {
    cluster: &'a Cluster,
    database: Database,
    /// The CA that clients can verify the server with, unless pgha does not manage PostgreSQL's TLS.
    ca_file: Option<String>,
}

impl<'a> ConnectionStrings<'a> {
    /// `None` if there is no database or no balancer.
    pub(crate) fn of(blueprint: &'a Blueprint) -> Option<Self> {
        let cluster = &blueprint.cluster;
        cluster.with(Role::Haproxy).next()?;
        // Until an adoption is finished, the source may answer, which has no certificate of the cluster.
        let has_tls = cluster.tls != Tls::Off && cluster.adopt.is_none();
        let ca_file = if cluster.haproxy.is_local { CA_FILE.into() } else { blueprint.pki.file_for_clients() };
        // A client resolves a relative path in its own working directory.
        let ca_file = std::path::absolute(&ca_file).unwrap_or(ca_file);
        let ca_file = has_tls.then(|| percent_encoded(&ca_file.to_string_lossy()));
        Some(Self { cluster, database: example_database(cluster)?, ca_file })
    }

    /// The labelled strings for HAProxy's own ports.
    pub(crate) fn direct(&self) -> Vec<(&'static str, String)> {
        let (ports, path) = (&self.cluster.haproxy, self.cluster.client_path());
        let mut lines = vec![("Connect", self.libpq(ports.port)), ("Read only", self.libpq(ports.read_port))];
        lines.extend((path != ClientPath::Single).then(|| ("JDBC", self.jdbc(ports.port, &[]))));
        // Linux also applies `tcp_user_timeout` while the server is too busy to read.
        lines.extend((path == ClientPath::MultiHost).then(|| ("Bulk load", self.uri(ports.port, None))));
        lines
    }

    /// A URI for `psql` and all drivers that are based on libpq.
    pub(crate) fn libpq(&self, port: u16) -> String {
        let timeouts = ClientTimeouts::of(self.cluster);
        let silence_ms = match self.cluster.client_path() {
            // Only its own timeout tells a client that a balancer is lost. On Linux, it also limits the TCP handshake.
            ClientPath::MultiHost => Some(timeouts.patience_ms),
            // The next holder resets the connection at the first keepalive.
            ClientPath::VirtualIp(_) => Some(timeouts.outage_limit * 1000),
            ClientPath::Local | ClientPath::Single => None,
        };
        self.uri(port, silence_ms)
    }

    /// With `silence_ms`, the client gives up on a balancer that has been silent for so long.
    fn uri(&self, port: u16, silence_ms: Option<u64>) -> String {
        let [name, owner] = [&self.database.name, &self.database.owner].map(|name| uri_component(name));
        let uri = format!("postgresql://{owner}@{}/{name}", endpoints(self.cluster, port));
        if self.cluster.client_path() == ClientPath::Single {
            return uri;
        }
        let keepalives = silence_ms.map(|millis| {
            // Linux rejects a higher count, and goes by the timeout.
            let count = millis.div_ceil(1000).min(127);
            format!("&keepalives_idle=1&keepalives_interval=1&keepalives_count={count}&tcp_user_timeout={millis}")
        });
        format!("{uri}?connect_timeout={}{}{}", self.login_timeout(), keepalives.unwrap_or_default(), self.tls())
    }

    /// In seconds. It must outlast a failover.
    fn login_timeout(&self) -> u64 {
        ClientTimeouts::of(self.cluster).failover + 5
    }

    /// A URL for the JDBC driver, with further `options` such as `prepareThreshold=0`.
    pub(crate) fn jdbc(&self, port: u16, options: &[&str]) -> String {
        let [name, owner] = [&self.database.name, &self.database.owner].map(|name| uri_component(name));
        let hosts = endpoints(self.cluster, port);
        // Unlike libpq's timeout, it covers only the TCP handshake. The driver leaves the timing of keepalives to the kernel.
        let timeout = match self.cluster.client_path() {
            ClientPath::MultiHost => ClientTimeouts::of(self.cluster).patience_ms.div_ceil(1000),
            _ => self.login_timeout(),
        };
        let timeouts = format!("connectTimeout={timeout}&tcpKeepAlive=true");
        let url = format!("jdbc:postgresql://{hosts}/{name}?user={owner}&{timeouts}{}", self.tls());
        options.iter().fold(url, |url, option| format!("{url}&{option}"))
    }

    fn tls(&self) -> String {
        self.ca_file.as_ref().map(|file| format!("&sslmode=verify-full&sslrootcert={file}")).unwrap_or_default()
    }
}

/// The first database of the inventory, or placeholders for those that an adopted cluster already has.
pub(crate) fn example_database(cluster: &Cluster) -> Option<Database> {
    let placeholders = Database::new("DATABASE", "USER");
    cluster.databases.first().cloned().or(cluster.keeps_superuser_password().then_some(placeholders))
}

/// Where clients reach a port of the balancers.
fn endpoints(cluster: &Cluster, port: u16) -> String {
    match cluster.client_path() {
        ClientPath::VirtualIp(address) => HostAddress::from(address).with_port(port),
        ClientPath::Local => format!("127.0.0.1:{port}"),
        ClientPath::MultiHost | ClientPath::Single => {
            cluster.balancers().map(|host| host.endpoint(port)).collect::<Vec<_>>().join(",")
        }
    }
}

/// The name of a role or database as part of a URI.
pub(crate) fn uri_component(name: &str) -> String {
    percent_encoded(name).replace('/', "%2F")
}

fn percent_encoded(path: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'_').remove(b'-');
    utf8_percent_encode(path, ENCODED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keepalives(seconds: u32) -> String {
        format!("keepalives_idle=1&keepalives_interval=1&keepalives_count={seconds}&tcp_user_timeout={seconds}000")
    }

    fn strings(balancers: u8, keys: &str, ca_file: Option<&str>) -> [String; 2] {
        let member = "{ name = 'db', address = '10.0.0.9', roles = ['postgres', 'zookeeper', 'archive'] }".to_owned();
        let balancer = |n| format!("{{ name = 'lb{n}', address = '10.0.0.{n}', roles = ['haproxy'] }}");
        let hosts: Vec<String> = (1..=balancers).map(balancer).chain([member]).collect();
        let cluster = pgha_inventory::parse("t", &format!("hosts = [{}]\n{keys}", hosts.join(", "))).unwrap();
        let database = Database::new("shop", "app");
        let strings = ConnectionStrings { cluster: &cluster, database, ca_file: ca_file.map(percent_encoded) };
        [strings.libpq(6432), strings.jdbc(6432, &["prepareThreshold=0"])]
    }

    #[test]
    fn several_balancers_are_listed_with_timeouts_and_the_ca() {
        let tls = "sslmode=verify-full&sslrootcert=a%20%26%20b.pki/ca.crt";
        let [libpq, jdbc] = strings(2, "", Some("a & b.pki/ca.crt"));
        let hosts = "10.0.0.1:6432,10.0.0.2:6432";
        assert_eq!(libpq, format!("postgresql://app@{hosts}/shop?connect_timeout=15&{}&{tls}", keepalives(1)));
        let timeouts = "connectTimeout=1&tcpKeepAlive=true";
        assert_eq!(jdbc, format!("jdbc:postgresql://{hosts}/shop?user=app&{timeouts}&{tls}&prepareThreshold=0"));
    }

    #[test]
    fn a_virtual_ip_replaces_the_list() {
        let [libpq, _] = strings(2, "[haproxy]\nvirtual_ip = '10.0.0.100'", None);
        assert_eq!(libpq, format!("postgresql://app@10.0.0.100:6432/shop?connect_timeout=15&{}", keepalives(66)));
    }

    #[test]
    fn the_timeouts_of_a_list_follow_the_failover_delay() {
        let [libpq, jdbc] = strings(2, "[cluster]\nfailover_delay = 20", None);
        assert!(libpq.ends_with(&format!("?connect_timeout=35&{}", keepalives(21))), "{libpq}");
        assert!(jdbc.contains("&connectTimeout=21&"), "{jdbc}");
        let longest = "[cluster]\ntiming = 'wide'\nfailover_delay = 60\n[haproxy]\nvirtual_ip = '10.0.0.100'";
        assert!(strings(2, longest, None)[0].ends_with("&keepalives_count=127&tcp_user_timeout=140000"));
    }

    #[test]
    fn a_local_balancer_is_reached_over_loopback() {
        let [libpq, _] = strings(2, "[haproxy]\nlocal = true", None);
        assert_eq!(libpq, "postgresql://app@127.0.0.1:6432/shop?connect_timeout=15");
    }

    #[test]
    fn a_single_balancer_needs_no_parameters() {
        assert_eq!(strings(1, "", Some("ca.crt"))[0], "postgresql://app@10.0.0.1:6432/shop");
    }
}
