//! `recorded/` has output of the scripts and queries for a server of `pg_createcluster` and for two members of Patroni 4.1.
//! Paths and units are those of a usual host, and the platform is abridged.

use pgha_commands::adopt::survey::{HostDescription, Postmaster};
use pgha_core::config::Clear;
use pgha_core::postgres::hba::fields;
use pgha_core::wire::PermanentSlot;
use pgha_inventory::model::Cluster;
use pgha_inventory::{Manager, Synchronous};
use serde_json::json;

use super::discover::{Found, choose};
use super::draft::Kind;
use super::translate::{Translation, translate};
use crate::operations::adopt::source::{Platform, ServerFacts, Survey, blockers};
use crate::operations::init::host::HostArgument;
use crate::operations::init::text::Request;

const HSTORE: &str = "/usr/lib/postgresql/15/lib/hstore.so";

fn server(postgres: &str, patroni: Option<&str>) -> ServerFacts {
    let host = serde_json::from_str(include_str!("recorded/host.json")).unwrap();
    let platform = Platform::new(host, include_str!("recorded/packages.txt"));
    let mut server = ServerFacts {
        name: "old".to_owned(),
        postmaster: platform.postmasters[0].clone(),
        platform,
        postgres: serde_json::from_str(postgres).unwrap(),
        contents: [("app".to_owned(), serde_json::from_str(include_str!("recorded/database.json")).unwrap())].into(),
        patroni: patroni.map(|text| serde_json::from_str(text).unwrap()),
    };
    set(&mut server, "listen_addresses", "*");
    server
}

pub(super) fn debian() -> ServerFacts {
    server(include_str!("recorded/server.json"), None)
}

pub(super) fn set(server: &mut ServerFacts, name: &str, value: &str) {
    server.postgres.settings.insert(name.to_owned(), value.to_owned());
}

/// A host of the same release without PostgreSQL.
pub(super) fn new_host() -> Platform {
    let HostDescription { release, machine, glibc, .. } = debian().platform.host;
    Platform::new(HostDescription { release, machine, glibc, ..HostDescription::default() }, "")
}

pub(super) fn init(servers: Vec<ServerFacts>, new_host: Option<Platform>) -> (Cluster, Translation) {
    let hosts: Vec<HostArgument> = new_host.iter().map(|_| "192.0.2.11".parse().unwrap()).collect();
    init_with(servers, &hosts, new_host)
}

fn init_with(servers: Vec<ServerFacts>, hosts: &[HostArgument], new_host: Option<Platform>) -> (Cluster, Translation) {
    let request = Request {
        hosts,
        app_hosts: &[],
        virtual_ip: None,
        name: None,
        postgres: None,
        ssh_user: None,
        ssh_key: None,
        known_hosts: None,
        pooler: true,
        database: "app",
        clients: &[],
    };
    let found = Found {
        servers: (1..9).map(|it| format!("admin@192.0.2.{it}").parse::<HostArgument>().unwrap()).zip(servers).collect(),
        platforms: hosts.iter().map(|it| it.address.clone()).zip(new_host.into_iter().cycle()).collect(),
        ..Found::default()
    };
    let translation = translate(&request, found).unwrap();
    (pgha_inventory::parse("test", &translation.text).unwrap(), translation)
}

pub(super) fn notes(translation: &Translation, kind: Kind) -> String {
    translation.notes.0.get(&kind).into_iter().flatten().map(|it| format!("{}\n", it.what)).collect()
}

#[test]
fn a_debian_server_is_translated_for_new_hosts() {
    let mut source = debian();
    source.platform.files.insert(HSTORE.to_owned(), Some("postgresql-15-hstore".to_owned()));
    source.postgres.locales.push("de_DE.utf8".to_owned());
    let (cluster, translation) = init(vec![source], Some(new_host()));
    assert_eq!(notes(&translation, Kind::Blocker), "");
    assert_eq!(cluster.adoption_to_new_hosts().unwrap().hosts[0].host.ssh.user, "admin");
    for (name, value) in [("work_mem", "12MB"), ("statement_timeout", "1h"), ("app.motto", r#"it's "a" \ ]# $(x)"#)] {
        assert_eq!(cluster.parameters[name], value);
    }
    assert!(["ssl", "ident_file", "app.jwt_secret"].iter().all(|name| !cluster.parameters.contains_key(*name)));
    assert_eq!(cluster.packages, ["postgresql-15-hstore"]);
    assert_eq!(cluster.locales, ["en_US.UTF-8", "de_DE.utf8"]);
    assert_eq!(cluster.tablespaces, ["/srv/ts"]);
    assert!(cluster.logins.md5_passwords && cluster.databases.is_empty());
    let slot = PermanentSlot::Logical { database: "dbname=a'b".to_owned(), plugin: "pgoutput".to_owned() };
    assert_eq!(cluster.slots.into_values().collect::<Vec<_>>(), [slot]);
    for omitted in ["app.jwt_secret", "max_files_per_process", "slots: old", "pg_hba.conf:108"] {
        assert!(notes(&translation, Kind::Untranslated).contains(omitted), "{omitted}");
        assert!(translation.text.contains(omitted), "{omitted}");
    }
}

#[test]
fn rules_keep_their_names_and_untranslated_ones_admit_no_client() {
    let (cluster, _) = init(vec![debian()], None);
    let [.., odd, plain, quoted, ldap] = &cluster.hba[..] else { panic!("{:?}", cluster.hba) };
    assert_eq!(fields(odd)[1][0].text, "a b#\"c");
    assert!(odd.ends_with(" ann,bob,+ops 198.51.100.0/24 md5"), "{odd}");
    assert_eq!(plain, "host all all 192.0.2.0/24 md5");
    assert_eq!(ldap, "host all all 10.0.0.0/8 reject");
    assert_eq!(quoted, "host \"all\" all 203.0.113.0/24 trust");
    assert!(cluster.logins.hba_only && cluster.logins.proxied_clients == "192.0.2.0/24".parse().ok());
}

#[test]
fn certificate_and_ldap_rules_keep_their_options_and_maps() {
    use base64::Engine as _;
    let translated = |ident: &str| {
        let mut source = debian();
        let mut ldap = source.postgres.hba.pop().unwrap();
        ldap.text = r#"host all all 10.0.0.0/8 ldap "ldapbasedn=o=a,c=b" ldapbinddn=c ldapbindpasswd="#.to_owned();
        let mut cert = ldap.clone();
        (cert.kind, cert.method) = ("hostssl".into(), "cert".into());
        cert.text = "hostssl all all 10.0.0.0/8 cert map=apps".to_owned();
        source.postgres.hba.extend([ldap, cert]);
        source.postgres.ident = Some(base64::engine::general_purpose::STANDARD.encode(ident));
        source.postgres.parameters.insert("ssl_ca_file".to_owned(), Some("root.crt".to_owned()));
        init(vec![source], None)
    };
    let (cluster, translation) = translated("# maps\n\napps\t/^(.*)@a$ \\1\n");
    let [.., ldap, cert] = &cluster.hba[..] else { panic!("{:?}", cluster.hba) };
    assert_eq!(ldap, r#"host all all 10.0.0.0/8 ldap ldapbasedn="o=a,c=b" ldapbinddn=c"#);
    assert_eq!(cert, "hostssl all all 10.0.0.0/8 cert map=apps");
    assert_eq!(cluster.authentication.ident, ["apps\t/^(.*)@a$ \\1"]);
    assert!(cluster.authentication.client_ca.is_some());
    let notes = notes(&translation, Kind::Untranslated);
    assert!(notes.contains("root.crt") && notes.contains("the LDAP bind password"), "{notes}");

    let (cluster, _) = translated("apps a b\ninclude more.conf\n");
    assert_eq!(cluster.hba.last().unwrap(), "hostssl all all 10.0.0.0/8 reject");
}

#[test]
fn patroni_is_translated_in_place() {
    let leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
    let mut standby = server(include_str!("recorded/server2.json"), Some(include_str!("recorded/patroni2.json")));
    standby.platform.ports.extend([5000, 6432]);
    let (cluster, translation) = init(vec![standby, leader.clone()], None);
    assert_eq!(notes(&translation, Kind::Blocker), "");
    assert_eq!(cluster.adoption_in_place().unwrap().manager, Manager::Patroni);
    assert_eq!((cluster.name.as_str(), cluster.synchronous), ("shop", Some(Synchronous::On)));
    let first = &cluster.hosts[0];
    assert_eq!((first.name.as_str(), first.address.as_str()), ("pg-1", "192.0.2.2"));
    assert!(first.tags.noloadbalance && first.tags.own.keys().eq(["region"]));
    assert_eq!(cluster.parameters["max_connections"], "50");
    assert_eq!(cluster.slots.keys().map(ToString::to_string).collect::<Vec<_>>(), ["barman"]);
    assert_eq!((cluster.haproxy.port, cluster.haproxy.read_port, cluster.pooler.unwrap().port), (5001, 5002, 6433));
    for omitted in ["maximum_lag_on_failover=5000", "bad\\nname"] {
        assert!(notes(&translation, Kind::Untranslated).contains(omitted), "{omitted}");
    }
    assert!(notes(&init(vec![leader], None).1, Kind::Blocker).contains("member pg-2"));
}

#[test]
fn a_source_among_the_hosts_is_adopted_in_place_with_further_members() {
    let hosts = ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(|it| it.parse::<HostArgument>().unwrap());
    let (cluster, translation) = init_with(vec![debian()], &hosts, Some(new_host()));
    assert_eq!((cluster.adoption_in_place().unwrap().hosts.len(), cluster.members().count()), (1, 3));
    assert!(translation.summary.contains("in place"), "{}", translation.summary);
}

#[test]
fn standbys_that_were_named_by_hand_stay_synchronous() {
    let translated = |names: &str, dynamic: Option<serde_json::Value>| {
        let mut servers = vec![
            server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json"))),
            server(include_str!("recorded/server2.json"), Some(include_str!("recorded/patroni2.json"))),
        ];
        for server in &mut servers {
            set(server, "synchronous_standby_names", names);
            match &dynamic {
                Some(dynamic) => server.patroni.as_mut().unwrap().dynamic.clone_from(dynamic.as_object().unwrap()),
                None => server.patroni = None,
            }
        }
        let (cluster, translation) = init(servers, None);
        let stays = notes(&translation, Kind::Difference).contains("stays asynchronous");
        (cluster.synchronous, cluster.synchronous_node_count.map(std::num::NonZero::get), stays)
    };
    let (asynchronous, quorum) = (json!({}), json!({ "synchronous_mode": "quorum", "synchronous_node_count": 2 }));
    assert_eq!(translated("pg-2", Some(asynchronous.clone())), (Some(Synchronous::Strict), None, false));
    assert_eq!(translated("", Some(asynchronous)), (Some(Synchronous::Off), None, true));
    assert_eq!(translated("ANY 1 (a)", Some(quorum)), (Some(Synchronous::Quorum), Some(2), false));
    assert_eq!(translated("FIRST 2 (a, b)", None), (Some(Synchronous::Strict), Some(2), false));
    assert_eq!(translated("", None), (None, None, false));
}

#[test]
fn only_translated_messages_keep_their_locale() {
    for (locale, is_kept) in [("en_US.UTF-8", false), ("de_DE.UTF-8", true)] {
        let mut source = debian();
        source.postgres.parameters.insert("lc_messages".to_owned(), Some(locale.to_owned()));
        assert_eq!(init(vec![source], None).0.parameters.contains_key("lc_messages"), is_kept);
    }
}

#[test]
fn callbacks_become_hooks_with_the_role_that_they_know() {
    let mut leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
    let (cluster, translation) = init(vec![leader.clone()], None);
    let hooks = cluster.hooks.unwrap();
    let commands: Vec<String> = hooks.config.commands.iter().map(|(on, it)| format!("{on} {}", it.join("|"))).collect();
    assert_eq!(commands, ["on_start /opt/vip.sh|a b", "on_reload /usr/bin/env|logger|-t|pg"]);
    assert!(hooks.scripts.is_empty() && !translation.text.contains("primary_role"));
    for omitted in ["on_stop: its command may contain a secret", "on_restart: its program", "pre_promote: pgha never"] {
        assert!(notes(&translation, Kind::Untranslated).contains(omitted), "{omitted}");
    }
    leader.patroni.as_mut().unwrap().version = "3.0.2".to_owned();
    let (_, translation) = init(vec![leader], Some(new_host()));
    assert!(translation.text.contains("primary_role = \"master\""));
    assert!(notes(&translation, Kind::Untranslated).contains("not copied to the new hosts"));
}

#[test]
fn no_key_of_any_member_is_lost_in_silence() {
    let leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
    let mut standby = server(include_str!("recorded/server2.json"), Some(include_str!("recorded/patroni2.json")));
    let keys = "postgresql.pg_hba postgresql.pg_hba_replica postgresql.parameters_standby_leader.hba_file restapi.listen \
                restapi.allowlist postgresql.before_stop of_a_later_version";
    standby.patroni.as_mut().unwrap().keys = keys.split(' ').map(str::to_owned).collect();
    for host in [None, Some(new_host())] {
        let to_new_hosts = host.is_some();
        let (_, translation) = init(vec![leader.clone(), standby.clone()], host);
        let untranslated = notes(&translation, Kind::Untranslated);
        for expected in [
            "for one role: postgresql.parameters_standby_leader.hba_file, postgresql.pg_hba_replica",
            "Patroni's settings: of_a_later_version, restapi.allowlist",
            "before_stop: pgha never waits",
        ] {
            assert!(untranslated.contains(expected), "{expected}: {untranslated}");
        }
        assert!(!untranslated.contains("restapi.listen"), "{untranslated}");
        assert_eq!(notes(&translation, Kind::Blocker).contains("hba_file would drop"), to_new_hosts);
    }
}

#[test]
fn a_delayed_standby_keeps_its_delay_in_place_and_is_noted_otherwise() {
    let leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
    let mut standby = server(include_str!("recorded/server2.json"), Some(include_str!("recorded/patroni2.json")));
    standby.postgres.settings.insert("recovery_min_apply_delay".to_owned(), "7200000".to_owned());
    standby.patroni.as_mut().unwrap().tags.insert("clonefrom".to_owned(), true.into());
    let (cluster, _) = init(vec![leader.clone(), standby.clone()], None);
    assert_eq!(cluster.hosts[1].parameters["recovery_min_apply_delay"], "2h");
    let (_, translation) = init(vec![leader, standby], Some(new_host()));
    assert!(notes(&translation, Kind::Untranslated).contains("is a delayed standby"));
}

#[test]
fn plain_health_checks_stay_only_where_patroni_answered_them() {
    for (plain_http, host, expected) in
        [(true, None, Clear::Checks), (false, None, Clear::Nothing), (true, Some(new_host()), Clear::Nothing)]
    {
        let mut leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
        leader.patroni.as_mut().unwrap().plain_http = plain_http;
        assert_eq!(init(vec![leader], host).0.rest.clear, expected);
    }
}

#[test]
fn what_loses_the_primary_with_patroni_is_named_in_place() {
    let mut leader = server(include_str!("recorded/server1.json"), Some(include_str!("recorded/patroni1.json")));
    leader.platform.processes.extend(["confd", "vip-manager"].map(str::to_owned));
    leader.patroni.as_mut().unwrap().keys.push("consul.register_service".to_owned());
    for host in [None, Some(new_host())] {
        let in_place = host.is_none();
        let differences = notes(&init(vec![leader.clone()], host).1, Kind::Difference);
        for expected in ["confd on", "vip-manager on", "Consul service on", "127.0.0.1:25721", "own address and port"] {
            assert_eq!(differences.contains(expected), in_place, "{expected}: {differences}");
        }
    }
}

#[test]
fn hostile_text_stays_text() {
    let text = "x\"'''\n[clone]\r\u{1b}[2J\u{7f}\\";
    let mut source = debian();
    source.postgres.parameters.insert(text.to_owned(), Some("1".to_owned()));
    source.postgres.parameters.insert("app.lines".to_owned(), Some(text.to_owned()));
    source.postgres.locales.push(text.to_owned());
    source.postgres.tablespaces.push(format!("/srv/{text}"));
    source.postgres.hba[2].users = vec![text.to_owned()];
    source.postgres.slots[0].database = Some(text.to_owned());
    let (cluster, translation) = init(vec![source], None);
    assert!(!translation.text.contains(['\r', '\u{1b}']));
    assert!(cluster.slots.values().any(|it| matches!(it, PermanentSlot::Logical { database, .. } if database == text)));
}

#[test]
fn each_obstacle_is_one_blocker() {
    type Change = fn(&mut ServerFacts, &mut Platform);
    let cases: [(&str, Change); 19] = [
        ("PostgreSQL 16", |it, _| it.postmaster.major = "16".into()),
        ("system_identifier", |it, _| it.postmaster.system_identifier.0 += 1),
        ("its unit", |it, _| it.postmaster.unit = "postgresql@15-other.service".into()),
        ("systemd service", |it, _| it.postmaster.unit.clear()),
        ("one primary", |it, _| it.postgres.in_recovery = true),
        ("repmgrd", |it, _| _ = it.platform.processes.insert("repmgrd".into())),
        ("not postgres", |it, _| it.postgres.bootstrap_superuser = "admin".into()),
        ("wal_level", |it, _| set(it, "wal_level", "minimal")),
        ("wal_log_hints", |it, _| set(it, "wal_log_hints", "off")),
        ("max_replication_slots", |it, _| set(it, "max_replication_slots", "3")),
        ("max_connections", |it, _| set(it, "max_connections", "50")),
        ("synchronous_standby_names", |it, _| set(it, "synchronous_standby_names", "ANY 1 (*)")),
        ("slot new", |it, _| it.postgres.slots[0].name = "new".into()),
        ("/srv/new", |it, _| it.postgres.tablespaces.push("/srv/new".into())),
        ("sv_SE", |it, _| it.postgres.locales.push("sv_SE.UTF-8".into())),
        ("hstore.so", |it, _| _ = it.platform.files.insert(HSTORE.into(), None)),
        ("aarch64", |_, host| host.machine = "aarch64".into()),
        ("glibc 2.41", |_, host| host.glibc = "glibc 2.41".into()),
        ("ICU", |_, host| host.release = "debian 13".into()),
    ];
    let (cluster, _) = init(vec![debian()], Some(new_host()));
    for (expected, change) in cases {
        let (mut source, mut host) = (debian(), new_host());
        change(&mut source, &mut host);
        let found = blockers(&cluster, &Survey { servers: vec![source] }, &[("db1".to_owned(), host)].into());
        assert!(found.len() == 1 && found[0].what.contains(expected), "{expected}: {found:?}");
    }
}

#[test]
fn one_of_several_servers_is_chosen_by_port_or_system_identifier() {
    let main = debian().postmaster;
    let mut old = Postmaster { port: 5433, major: "13".to_owned(), ..main.clone() };
    old.system_identifier.0 += 1;
    let running = [old, main.clone()];
    assert!(choose(&running, None, None).unwrap_err().contains("--from-port"));
    assert!(choose(&running, None, Some(5433)).unwrap_err().contains("logical replication"));
    assert_eq!(choose(&running, None, Some(5432)).unwrap().port, 5432);
    assert_eq!(choose(&running, Some(&main), Some(5433)).unwrap().port, 5432);
    assert!(choose(&running[..1], Some(&main), None).is_err());
}
