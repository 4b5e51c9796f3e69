use std::collections::BTreeSet;

use ipnet::IpNet;
use pgha_core::postgres::version::PgVersion;

use super::{Catalog, Check, Client, Comparison, Login, Maps, Password, Reported, Role, Rule, Server, Transport};
use super::{OwnLines, expand, grants};

fn role(name: &str, password: Password, groups: &[&str]) -> Role {
    let groups = groups.iter().map(|it| (*it).to_owned()).collect();
    Role { name: name.to_owned(), groups, password, is_superuser: false, replicates: name == "bob" }
}

fn catalog() -> Catalog {
    let names = |text: &str| text.split(' ').map(str::to_owned).collect::<BTreeSet<_>>();
    Catalog {
        roles: vec![
            role("ann", Password::Scram, &["ops"]),
            role("app", Password::Scram, &[]),
            role("bob", Password::Md5, &[]),
            role("eve", Password::Missing, &["ops"]),
        ],
        databases: names("all app ops shop"),
        patterns: [("^a".to_owned(), names("all ann app"))].into(),
    }
}

fn rules(text: &str, version: u32) -> Vec<Rule> {
    Rule::parse_all(text.split(';'), version.to_string().parse::<PgVersion>().unwrap())
}

fn host(rules: Vec<Rule>, maps: &Maps, ssl: bool, listen: &str) -> Server {
    let interfaces = ["127.0.0.1/8", "10.1.0.1/24", "172.17.0.1/16", "fd00::1/64"].map(|it| it.parse().unwrap());
    Server::new(rules, maps, ssl, listen, &interfaces)
}

fn server(text: &str) -> Server {
    host(rules(text, 17), &Maps::new(), true, "*")
}

/// Each as its name without the rule's part, and its text.
fn compare(catalog: &Catalog, old: &Server, new: &Server) -> Vec<(String, String)> {
    let hosts = &["10.1.0.1".parse().unwrap()];
    let differences = Comparison { catalog, old, new, balancers: &[], hosts, own_lines: OwnLines::New }.differences();
    differences.into_iter().map(|it| (it.name.as_str().split(':').nth(1).unwrap().to_owned(), it.what)).collect()
}

fn directions(old: &Server, new: &Server) -> String {
    compare(&catalog(), old, new).into_iter().map(|(direction, _)| direction).collect::<Vec<_>>().join(" ")
}

#[test]
fn only_what_a_real_login_notices_is_a_difference() {
    for (old, new, expected) in [
        ("host all all 10.0.0.0 255.0.0.0 md5", "hostssl all all 10.9.9.9/8 md5; hostnossl all all 10.0.0.0/8 md5", ""),
        ("host all app all md5", "host all app 0.0.0.0/0 scram-sha-256; host all app ::/0 scram-sha-256", ""),
        ("host all bob all scram-sha-256", "host all bob all md5", "wider"),
        ("hostssl all all all md5", "host all all all md5", "wider"),
        ("host all all all md5", "host all,replication all all md5", "wider"),
        ("host all all all md5", "host \"all\" all all md5", "narrower"),
        ("host all all all md5", "host all all 0.0.0.0/0 md5", "narrower"),
        ("host all +ops all trust", "host all ann,eve all trust", ""),
        ("host all /^a all trust", "host all ann,app all trust", ""),
        ("host sameuser all all trust", "host app app all trust", ""),
        ("host samerole all all trust", "host app app all trust; host ops +ops all trust", ""),
        ("host all all samehost trust", "host all all samenet trust", "wider"),
        ("host all all .example.com md5", "host all all a.example.com md5", "narrower"),
        ("host all all all md5", "hostgssenc all all all reject; host all all all md5", "narrower"),
        ("local all all ident", "local all all peer", ""),
        ("local all app peer", "local all app md5", "method"),
        ("hostssl all app all md5 clientcert=verify-full", "hostssl all app all md5", "wider"),
        ("host all app all ldap ldapprefix=a ldapbindpasswd=x", "host all app all ldap ldapprefix=a @/bind", ""),
        ("host all app all ldap ldapprefix=a", "host all app all ldap ldapprefix=b", "method"),
    ] {
        assert_eq!(directions(&server(old), &server(new)), expected, "{old} -> {new}");
    }
}

#[test]
fn the_same_rules_can_mean_something_else_on_the_new_side() {
    let with = |text: &str, version, ssl, listen: &str| host(rules(text, version), &Maps::new(), ssl, listen);
    let (pattern, tls, open) = ("host all /^a all trust", "hostssl all all all md5", "host all all 0.0.0.0/0 md5");
    assert_eq!(directions(&with(pattern, 15, true, "*"), &server(pattern)), "wider");
    assert_eq!(directions(&with(tls, 17, false, "*"), &server(tls)), "wider");
    assert_eq!(directions(&with(open, 17, false, "*"), &server(open)), "");
    assert_eq!(directions(&with(open, 17, true, "localhost"), &server(open)), "wider");
    assert_eq!(directions(&with(open, 17, true, "localhost, 10.1.0.1"), &server(open)), "listen");
    assert_eq!(directions(&with(open, 17, true, "localhost, db.example.com"), &server(open)), "listen");
    let mapped = |user: &str| {
        let maps = [("m".to_owned(), [(user.to_owned(), "app".to_owned())].into())].into();
        host(rules("local all app peer map=m", 17), &maps, true, "*")
    };
    assert_eq!(
        [directions(&mapped("www"), &mapped("www")), directions(&mapped("www"), &mapped("root"))],
        ["", "method"]
    );
}

#[test]
fn a_host_of_the_cluster_gains_a_login_unnamed_only_on_the_way_back() {
    let (catalog, hosts) = (&catalog(), &["10.1.0.1".parse().unwrap()]);
    let count = |own_lines, method: &str| {
        let (old, new) = (&server(""), &server(&format!("host all all 10.1.0.1/32 {method}")));
        Comparison { catalog, old, new, balancers: &[], hosts, own_lines }.differences().len()
    };
    assert_eq!([OwnLines::New, OwnLines::Both, OwnLines::Old].map(|it| count(it, "md5")), [1, 1, 0]);
    assert_eq!(count(OwnLines::Old, "trust"), 1);
}

#[test]
fn a_difference_has_its_rule_and_an_example_but_no_secret() {
    let new = server("host shop app 10.0.0.0/8 radius radiusservers=a radiussecrets=hidden");
    let found = compare(&catalog(), &server(""), &new);
    let expected = "access becomes wider on PostgreSQL's port or socket for `host shop app 10.0.0.0/8 radius`; for example, \
                    role app to database shop from 10.0.0.1 without TLS: refused now, radius radiusservers=\"a\" afterwards";
    assert_eq!(found, [("wider".to_owned(), expected.to_owned())]);
}

#[test]
fn files_and_includes_get_the_contents_that_the_server_reports() {
    let reported = |text: &str, user: &str, is_included| Reported {
        kind: "local".to_owned(),
        databases: vec!["all".to_owned()],
        users: vec![user.to_owned()],
        method: "peer".to_owned(),
        text: text.to_owned(),
        is_included,
        ..Reported::default()
    };
    let reported = [reported("local all @admins peer", "ann", false), reported("local \"all\" bob peer", "bob", true)];
    let lines = ["local all  @admins peer # x", "include_dir more", "local all eve peer"].map(str::to_owned);
    assert_eq!(expand(&lines, &reported), ["local all ann peer", "local \"all\" bob peer", "local all eve peer"]);
}

#[test]
fn one_of_ten_thousand_roles_is_found() {
    let mut catalog = catalog();
    for name in (0..10_000).map(|number| format!("tenant{number}")) {
        catalog.roles.push(role(&name, Password::Scram, &[]));
        catalog.databases.insert(name);
    }
    let own = "hostssl sameuser all 10.0.0.0/8 md5; host all +ops all md5";
    let started = std::time::Instant::now();
    let found = compare(&catalog, &server(own), &server(&format!("host all tenant7777 10.7.0.0/16 reject; {own}")));
    assert!(
        found.len() == 1 && found[0].1.contains("role tenant7777 to database tenant7777 from 10.7.0.1"),
        "{found:?}"
    );
    // A comparison of each role with each database would take hours.
    assert!(started.elapsed().as_secs() < 60);
}

fn generated(random: &mut fastrand::Rng) -> Vec<String> {
    let count = random.usize(..6);
    let mut pick = |words: &'static str| random.choice(words.split(' ').collect::<Vec<_>>()).unwrap();
    let line = |_| {
        let fields = [
            "host host hostssl hostnossl",
            "all all app shop,replication sameuser samerole /^a",
            "all all app ann,bob +ops /^a",
            "all 10.0.0.0/29 10.0.0.4/30 10.0.0.5/32 10.0.0.8/29",
            "md5 md5 scram-sha-256 trust reject",
        ];
        fields.map(&mut pick).join(" ")
    };
    (0..count).map(line).collect()
}

/// Asks for each single login, without classes.
fn answers(server: &Server, catalog: &Catalog, addresses: impl Iterator<Item = u8>) -> Vec<Check> {
    let mut answers = Vec::new();
    for last in addresses {
        for role in &catalog.roles {
            for database in catalog.databases.iter().map(|it| Some(it.as_str())).chain(role.replicates.then_some(None))
            {
                answers.extend([Transport::Plain, Transport::Tls].map(|transport| {
                    let client = Client { transport, address: [10, 0, 0, last].into(), name: None };
                    server.check(Login { role, database }, client, catalog)
                }));
            }
        }
    }
    answers
}

#[test]
fn the_classes_find_what_single_logins_find() {
    let (catalog, mut seen) = (catalog(), BTreeSet::new());
    for seed in 0..400 {
        let mut random = fastrand::Rng::with_seed(seed);
        let old = generated(&mut random);
        let mut new = old.clone();
        let at = random.usize(..=new.len());
        new.splice(at..(at + 1).min(new.len()), generated(&mut random).into_iter().take(1));
        let servers = [&old, &new].map(|lines| server(&lines.join(";")));
        let [before, after] = servers.each_ref().map(|server| answers(server, &catalog, 0..=16));
        let changed = before.iter().zip(&after).filter(|(old, new)| old != new);
        let expected: BTreeSet<&str> = changed.map(|(old, new)| if new > old { "wider" } else { "narrower" }).collect();
        let found = directions(&servers[0], &servers[1]);
        assert_eq!(found.split_whitespace().collect::<BTreeSet<_>>(), expected, "{seed}: {old:?} -> {new:?}");
        seen.insert(expected);
    }
    assert_eq!(seen.len(), 4);
}

#[test]
fn what_a_network_is_granted_holds_for_each_login() {
    let (catalog, mut proofs) = (catalog(), 0);
    let network: IpNet = "10.0.0.5/32".parse().unwrap();
    for seed in 0..1000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let own = generated(&mut random).join(";");
        let anywhere = |line: String| {
            let mut words: Vec<&str> = line.split(' ').collect();
            words[3] = "all";
            words.join(" ")
        };
        let wanted = generated(&mut random).into_iter().take(2).map(anywhere).collect::<Vec<_>>().join(";");
        let proves =
            |own: &str| grants(&rules(own, 17), network, &rules(&wanted, 17), &[Password::Scram, Password::Md5]);
        assert!(proves(&wanted), "{seed}: {wanted}");
        if !wanted.is_empty() && proves(&own) {
            let [has, needs] = [&own, &wanted].map(|text| answers(&server(text), &catalog, 5..=5));
            assert!(has.iter().zip(&needs).all(|(has, needs)| has >= needs), "{seed}: {own} lacks {wanted}");
            proofs += 1;
        }
    }
    assert!(proofs > 20, "{proofs}");
}
