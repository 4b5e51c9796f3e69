//! Translates rules, and asks the source and each port of the cluster about single logins.

use std::collections::BTreeSet;
use std::net::IpAddr;

use pgha_behavior::logins::{
    Balancer, Catalog, Check, Client, Comparison, Login, OwnLines, Password, Reported, Role, Server, Transport,
};
use pgha_inventory::Tls;
use pgha_inventory::model::Cluster;

use super::draft::Kind;
use super::tests::{debian, init, new_host, notes, set};
use crate::credentials::secrets::Secrets;
use crate::host::access::Access;
use crate::roles::access as planned;

const PORTS: [&str; 3] = ["postgres", "haproxy", "pooler"];
const BALANCERS: &str = "wider:balancers";
/// One in each network of the rules here, and in what remains of it beside the narrower ones.
const ADDRESSES: &str = "10.1.0.9 10.1.5.9 10.1.5.7 10.2.0.9 10.3.0.9 198.51.100.9 192.0.2.77 192.0.2.1 192.0.2.2 192.0.2.11 \
                         127.0.0.1 127.0.0.9 ::1 2001:db8:1::9 2001:db8:2::9 2001:db8:f::9";

fn catalog() -> Catalog {
    let role = |name: &str, password| Role {
        name: name.to_owned(),
        groups: (name == "ann").then(|| "ops".to_owned()).into_iter().collect(),
        password,
        is_superuser: name == "postgres",
        replicates: ["postgres", "copy"].contains(&name),
    };
    let others = [role("old", Password::Md5), role("job", Password::Missing)];
    let roles = ["postgres", "app", "ann", "copy"].map(|name| role(name, Password::Scram));
    let databases = ["postgres", "app", "shop"].map(str::to_owned).into();
    Catalog { roles: roles.into_iter().chain(others).collect(), databases, ..Catalog::default() }
}

/// As `pg_hba_file_rules` shows a line without quotes.
fn report(line: &str) -> Reported {
    let mut words = line.split(' ').map(str::to_owned);
    let kind = words.next().unwrap();
    let [databases, users] = [(); 2].map(|()| words.next().unwrap().split(',').map(str::to_owned).collect());
    let address = (kind != "local").then(|| words.next().unwrap());
    let network = address.as_deref().and_then(|it| it.parse::<ipnet::IpNet>().ok());
    Reported {
        address: network.map(|it| it.addr().to_string()).or(address),
        netmask: network.map(|it| it.netmask().to_string()),
        method: words.next().unwrap(),
        text: line.to_owned(),
        kind,
        databases,
        users,
        ..Reported::default()
    }
}

struct Adopted {
    cluster: Cluster,
    catalog: Catalog,
    old: Server,
    new: Server,
    balancers: Vec<Balancer>,
}

impl Adopted {
    fn new(rules: &[&str], settings: &[&str], in_place: bool) -> Self {
        let interfaces = |last: u8| -> Vec<ipnet::IpNet> {
            let own = format!("127.0.0.1/8 ::1/128 192.0.2.{last}/24 2001:db8:f::{last}/64");
            own.split(' ').map(|it| it.parse().unwrap()).collect()
        };
        let mut source = debian();
        source.postgres.hba = rules.iter().copied().map(report).collect();
        source.postgres.interfaces = interfaces(1);
        source.postgres.parameters.insert("ssl_ca_file".to_owned(), Some("root.crt".to_owned()));
        for (name, value) in settings.iter().filter_map(|it| it.split_once('=')) {
            set(&mut source, name, value);
        }
        let old = Access {
            rules: source.postgres.hba.clone(),
            interfaces: interfaces(1),
            ssl: source.setting("ssl") == "on",
            listen_addresses: source.setting("listen_addresses").to_owned(),
            ..Access::default()
        };
        let (cluster, translation) = init(vec![source], (!in_place).then(new_host));
        assert!(!notes(&translation, Kind::Blocker).contains("is invalid"));
        let secrets = Secrets::load(&tempfile::tempdir().unwrap().path().join("inventory.toml"), &cluster).unwrap();
        let (lines, own) = (planned::wanted_lines(&cluster, &secrets), interfaces(if in_place { 1 } else { 11 }));
        Self {
            catalog: catalog(),
            old: old.server(cluster.version),
            new: planned::member(&cluster, &lines, &old, &own),
            balancers: planned::balancers(&cluster, &[(cluster.hosts[0].name.to_string(), own)].into()),
            cluster,
        }
    }

    /// `DIRECTION:PORT` of each.
    fn differences(&self) -> BTreeSet<String> {
        let Self { catalog, old, new, balancers, .. } = self;
        let hosts = &planned::own_addresses(&self.cluster);
        let found = Comparison { catalog, old, new, balancers, hosts, own_lines: OwnLines::New }.differences();
        found.iter().map(|it| it.name.as_str().split(':').skip(1).take(2).collect::<Vec<_>>().join(":")).collect()
    }

    /// On each of [`PORTS`].
    fn answers(&self, login: Login<'_>, client: Client<'_>) -> [Check; 3] {
        let balancer = &self.balancers[0];
        let behind = |transport| {
            self.new.check(login, Client { transport, address: balancer.address, name: None }, &self.catalog)
        };
        let entries = balancer.accepted.iter().filter(|(network, _)| network.contains(&client.address));
        let is_accepted = entries.max_by_key(|(network, _)| network.prefix_len()).is_some_and(|entry| entry.1);
        let pooler = balancer.pooler.as_ref().unwrap();
        let passes = [Check::Scram, Check::Md5, Check::Trust].contains(&behind(Transport::Tls))
            && (client.transport == Transport::Tls || !pooler.requires_tls);
        [
            self.new.check(login, client, &self.catalog),
            if is_accepted { behind(client.transport) } else { Check::Reject },
            if passes { pooler.server.check(login, client, &self.catalog) } else { Check::Reject },
        ]
    }

    /// No login gains access, and each one that loses some is named.
    fn check_all_logins(&self, case: &str) {
        let (named, balancer) = (self.differences(), self.balancers[0].address);
        let mut balancer_gains = false;
        let client = |transport, address: &str| Client { transport, address: address.parse().unwrap(), name: None };
        let clients =
            ADDRESSES.split_whitespace().flat_map(|it| [client(Transport::Plain, it), client(Transport::Tls, it)]);
        let mut changed = BTreeSet::new();
        for client in clients {
            for role in &self.catalog.roles {
                let databases = self.catalog.databases.iter().map(|it| Some(it.as_str()));
                for database in databases.chain(role.replicates.then_some(None)) {
                    let login = Login { role, database };
                    let (old, new) = (self.old.check(login, client, &self.catalog), self.answers(login, client));
                    let is_pooled = database.is_some() && !role.is_superuser && role.password != Password::Missing;
                    for at in (0..3).filter(|at| new[*at] != old && (*at < 2 || is_pooled)) {
                        let context =
                            format!("{case}: {login:?} {client:?} on {}: {old} became {}", PORTS[at], new[at]);
                        changed.insert(PORTS[at]);
                        let is_external = matches!(old, Check::External(_));
                        // The balancer's host shares its clients' rules, but never goes without a password by that.
                        if client.address == balancer || (at > 0 && client.address.is_loopback()) {
                            balancer_gains |= at == 0 && new[at] > old;
                            assert!(at > 0 || new[at] != Check::Trust, "{context}");
                            let gains = at == 0 && new[at] > old && !is_external;
                            assert!(!gains || named.contains(BALANCERS), "{context}: {named:?}");
                            continue;
                        }
                        assert!(new[at] == Check::Reject || (new[at] < old && !is_external), "{context}");
                        let port = if new[at] == new[0] { PORTS[0] } else { PORTS[at] };
                        let is_exempt =
                            (at > 0 && database.is_none()) || client.address == IpAddr::from(1_u128.to_be_bytes());
                        assert!(is_exempt || named.contains(&format!("narrower:{port}")), "{context}: {named:?}");
                    }
                }
            }
        }
        let is_expected = |name: &String| !name.starts_with("wider") || (balancer_gains && name == BALANCERS);
        assert!(named.iter().all(is_expected), "{case}: {named:?}");
        // Only the comparison sees the Unix socket and the options of a method.
        let is_real = |name: &String| name == BALANCERS || changed.iter().any(|port| name.ends_with(port));
        assert!(case.contains("clientcert") || named.iter().all(is_real), "{case}: {named:?}");
    }

    /// A line of the table, without its `?`.
    fn check_row(&self, row: &str, case: &str) {
        let (login, expected) = row.split_once(": ").unwrap();
        let words: Vec<&str> = login.split(' ').collect();
        let role = self.catalog.roles.iter().find(|role| role.name == words[0]).unwrap();
        let (transport, address) = match words[2..] {
            [address, "tls"] => (Transport::Tls, address),
            [address, "plain"] => (Transport::Plain, address),
            _ => (Transport::Socket, "127.0.0.1"),
        };
        let client = Client { transport, address: address.parse().unwrap(), name: None };
        let answers = self.answers(Login { role, database: Some(words[1]).filter(|it| *it != "-") }, client);
        for (answer, expected) in answers.iter().zip(expected.split(' ')).filter(|(_, it)| *it != "-") {
            assert_eq!(answer.to_string(), expected, "{row}: {answers:?} in {case}");
        }
    }
}

#[test]
fn common_sources_keep_their_logins_or_the_difference_is_named() {
    let cases: Vec<&str> = include_str!("recorded/access.txt").split("\n= ").skip(1).collect();
    assert!(cases.iter().filter(|case| case.contains("\n# After ")).count() >= 10);
    for case in cases {
        let (title, body) = case.split_once('\n').unwrap();
        let marked = |mark: &'static str| body.lines().filter_map(move |line| line.strip_prefix(mark));
        let rules: Vec<&str> = body.lines().filter(|line| line.starts_with(['h', 'l'])).collect();
        for in_place in [true, false] {
            let adopted = Adopted::new(&rules, &title.split(" | ").skip(1).collect::<Vec<_>>(), in_place);
            let expected: BTreeSet<String> = marked("! ").flat_map(|it| it.split(' ')).map(str::to_owned).collect();
            assert_eq!(adopted.differences(), expected, "{title}, in place: {in_place}");
            marked("? ").for_each(|row| adopted.check_row(row, title));
            adopted.check_all_logins(case);
        }
    }
}

#[test]
fn generated_rules_are_never_widened() {
    let mut without_differences = 0;
    for seed in 0..120 {
        let mut random = fastrand::Rng::with_seed(seed);
        let count = random.usize(1..6);
        let mut pick = |words: &'static str| random.choice(words.split(' ').collect::<Vec<_>>()).unwrap();
        let fields = [
            "host host hostssl hostnossl",
            "all all all shop app,replication replication sameuser",
            "all all all app postgres ann,old +ops",
            "all 0.0.0.0/0 10.1.0.0/16 10.1.0.0/16 10.1.5.0/24 10.1.5.7/32 10.2.0.0/16 127.0.0.1/32 samenet 2001:db8:1::/48",
            "md5 md5 scram-sha-256 scram-sha-256 password trust reject reject ident pam",
        ];
        let rules: Vec<String> = (0..count).map(|_| fields.map(&mut pick).join(" ")).collect();
        let rules: Vec<&str> = ["local all all peer"].into_iter().chain(rules.iter().map(String::as_str)).collect();
        let settings =
            [pick("ssl=on ssl=on ssl=off"), pick("- - - listen_addresses=0.0.0.0 listen_addresses=localhost")];
        let adopted = Adopted::new(&rules, &settings, seed % 2 == 0);
        adopted.check_all_logins(&format!("seed {seed}: {settings:?} {rules:?}"));
        without_differences += usize::from(adopted.differences().iter().all(|it| it == BALANCERS));
    }
    assert!((10..110).contains(&without_differences), "{without_differences}");
}

#[test]
fn a_rule_for_loopback_does_not_allow_plaintext_from_the_network() {
    let rules = ["host all all 127.0.0.1/32 scram-sha-256", "hostssl all all 10.1.0.0/16 scram-sha-256"];
    assert_eq!(Adopted::new(&rules, &[], true).cluster.tls, Tls::Require);
}

#[test]
fn a_rule_for_ipv6_stays_without_effect_if_the_source_has_no_such_address() {
    for (address, listens) in [("192.0.2.1/24", false), ("2001:db8:f::1/64", true)] {
        let mut source = debian();
        source.postgres.hba = ["host all all 10.1.0.0/16 md5", "host all all 2001:db8:1::/48 md5"].map(report).into();
        source.postgres.interfaces = vec![address.parse().unwrap()];
        set(&mut source, "listen_addresses", "*");
        assert_eq!(init(vec![source], Some(new_host())).0.families.has_ipv6(), listens, "{address}");
    }
}

#[test]
fn an_inventory_with_clients_in_place_of_the_rules_is_wider() {
    let mut adopted = Adopted::new(&["local all all peer", "hostssl shop app 10.1.0.0/16 md5"], &[], false);
    let cluster = &mut adopted.cluster;
    (cluster.logins.hba_only, cluster.tls) = (false, Tls::Allow);
    cluster.clients = vec!["10.1.0.0/16".parse::<ipnet::IpNet>().unwrap().into()];
    let secrets = Secrets::load(&tempfile::tempdir().unwrap().path().join("inventory.toml"), cluster).unwrap();
    let lines = planned::wanted_lines(cluster, &secrets);
    adopted.new = planned::member(cluster, &lines, &Access::default(), &[]);
    adopted.balancers = planned::balancers(cluster, &std::collections::BTreeMap::new());
    assert_eq!(adopted.differences(), [BALANCERS, "wider:postgres"].map(str::to_owned).into());
}
