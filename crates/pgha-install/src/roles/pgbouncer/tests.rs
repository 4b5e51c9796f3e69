//! Tests of the pooler's inventory section, configuration, access rules and plan.

use std::collections::BTreeMap;

use pgha_core::config::Config;
use pgha_core::wire::MemberRole;
use pgha_inventory::Source;
use pgha_inventory::backups::CaFile;
use pgha_inventory::model::{Cluster, Pairing};
use pgha_preload::environment::{POOLED_QUERY, POOLED_STATEMENTS, REVISION, STARTED_WITH};

use super::lookup::{self, LookupChange, login_role};
use super::names::{CA_FILE, HBA_FILE, Instance, PACKAGE, USERS_FILE, WRITE_UNIT};
use super::pooling::{CVE, Pooling, left_for_later};
use super::{hba, preflight};
use crate::credentials::secrets::{Renewal, Secrets};
use crate::host::content::Content;
use crate::host::facts::{Facts, FileFact, UnitFact};
use crate::host::operation::Operation;
use crate::host::test_server::Postgres;
use crate::resource::{Danger, Preceding};
use crate::roles::addresses::Addresses;
use crate::roles::blueprint::Blueprint;
use crate::roles::descriptor::Findings;
use crate::roles::postgres::has_current_passwords;
use crate::roles::postgres::names::{CONFIG, POSTGRES_UNIT, SECRETS};
use crate::roles::registry;

const HOSTS: &str = "hosts = [
    { name = 'db', address = '10.0.0.1', roles = ['postgres', 'zookeeper', 'archive'] },
    { name = 'lb1', address = '10.0.0.8', roles = ['haproxy'] },
    { name = 'lb2', address = '10.0.0.9', roles = ['haproxy'] },
]";
const DEBIAN_12: &str = "1.18.0-1+deb12u1";
const DEBIAN_13: &str = "1.24.1-1";

fn cluster(keys: &str) -> Cluster {
    pgha_inventory::parse("t", &format!("{HOSTS}\n{keys}")).unwrap()
}

fn blueprint(keys: &str) -> Blueprint {
    let (cluster, directory) = (cluster(keys), tempfile::tempdir().unwrap());
    let path = directory.path().join("t.toml");
    Blueprint::for_test(&path, cluster)
}

/// New hosts, to which apt offers this version of PgBouncer with a backport of the fix for [`CVE`].
fn facts(version: &str) -> BTreeMap<String, Facts> {
    let mut all = without_backport(version);
    for facts in all.values_mut() {
        facts.pgbouncer.changelog_cves.insert(CVE.to_owned());
    }
    all
}

fn without_backport(version: &str) -> BTreeMap<String, Facts> {
    let facts = Facts { candidates: [(PACKAGE.to_owned(), version.to_owned())].into(), ..Facts::default() };
    ["db", "lb1", "lb2"].map(|name| (name.to_owned(), facts.clone())).into()
}

/// The files of a host, by path.
fn files(blueprint: &Blueprint, host: usize, version: &str) -> BTreeMap<String, String> {
    files_with(blueprint, host, &facts(version))
}

fn files_with(blueprint: &Blueprint, host: usize, all: &BTreeMap<String, Facts>) -> BTreeMap<String, String> {
    let steps = blueprint.steps(&blueprint.cluster.hosts[host], all).unwrap();
    let changes = steps.iter().filter_map(|step| step.resource.diff(&Facts::default(), &Preceding::default()));
    let file = |operation| match operation {
        Operation::WriteFile(file) => Some((file.path, String::from_utf8_lossy(file.content.bytes()).into_owned())),
        _ => None,
    };
    changes.filter_map(|change| file(change.operation)).collect()
}

fn findings(keys: &str, all: &BTreeMap<String, Facts>) -> Findings {
    let (cluster, mut findings) = (cluster(keys), Findings::default());
    preflight::check(&cluster, cluster.pooler.as_ref().unwrap(), all, &mut findings);
    findings
}

/// The lines of the HBA file that follow pgha's own.
fn access_lines(postgres: &str) -> Vec<String> {
    let cluster = cluster(&format!("[pooler]\n[postgres]\n{postgres}"));
    let text = hba::text(Addresses { cluster: &cluster, all: &BTreeMap::new() }, &cluster.hosts[1], "role");
    text.lines().skip_while(|line| !line.starts_with("# postgres.hba")).skip(1).map(str::to_owned).collect()
}

#[test]
fn without_the_section_no_file_mentions_a_pooler() {
    let blueprint = blueprint("");
    for (path, text) in (0..2).flat_map(|host| files(&blueprint, host, DEBIAN_13)) {
        let is_configuration = [CONFIG, SECRETS, "/etc/haproxy/haproxy.cfg"].contains(&path.as_str());
        assert!(!path.contains("pgbouncer"), "{path}");
        assert!(!(is_configuration && text.contains("poole")), "{path}");
    }
}

#[test]
fn an_empty_section_configures_balancers_and_agents() {
    let blueprint = blueprint("[pooler]");
    let (member, balancer) = (files(&blueprint, 0, DEBIAN_13), files(&blueprint, 1, DEBIAN_13));
    for (instance, port, relay) in [(Instance::Write, 6432, 16_432), (Instance::Read, 6433, 16_433)] {
        let ini = &balancer[&instance.config_file()];
        assert!(
            ini.contains(&format!("\nlisten_port = {port}\n")) && ini.contains(&format!(" port={relay} ")),
            "{ini}"
        );
        assert!(ini.contains("client_tls_sslmode = require\n") && ini.contains("server_tls_sslmode = verify-ca\n"));
        assert!(balancer["/etc/haproxy/haproxy.cfg"].contains(&format!("bind 127.0.0.1:{relay}\n")));
    }
    assert!(balancer[HBA_FILE].contains("\nhostssl pgbouncer pgha_console 10.0.0.1/32 scram-sha-256\n"));
    let config = Config::parse(&member[CONFIG]).unwrap();
    let drains: Vec<String> = config.pooler.unwrap().balancers.into_iter().map(|host| host.drain).collect();
    assert_eq!(drains, ["10.0.0.8:6434", "10.0.0.9:6434"]);
    assert!(config.postgres.hba.iter().any(|line| line == "hostssl all +pgha_pooler 10.0.0.9/32 scram-sha-256"));
    let ports = registry::ports(&blueprint.cluster, &blueprint.cluster.hosts[1]);
    assert!(ports.iter().any(|port| (port.number, port.unit) == (6432, WRITE_UNIT)));
}

#[test]
fn the_pooler_reaches_the_source_of_an_adoption() {
    let keys = "[pooler]\n[postgres]\nreplication_user = 'pgha_replicator'\nkeep_superuser_password = true\n\
                [adopt]\nsystem_identifier = '7312'\nmanager = 'debian'\n\
                [[adopt.hosts]]\naddress = '192.0.2.1'\nport = 5433\ndata_dir = '/srv/main'\n\
                config_file = '/etc/postgresql/15/main/postgresql.conf'\nunit = 'postgresql@15-main.service'";
    for key in ["tls = false", "verify_certificate = false"] {
        let unverified = files(&blueprint(&keys.replace("manager =", &format!("{key}\nmanager ="))), 1, DEBIAN_12);
        assert!(unverified[&Instance::Write.config_file()].contains("server_tls_sslmode = prefer"));
    }
    let mut blueprint = blueprint(keys);
    let Source::External(source) = &mut blueprint.cluster.standby_cluster.as_mut().unwrap().source else { panic!() };
    source.ca = Some(CaFile { path: "ca.crt".into(), pem: "the source's CA".to_owned() });
    let site = Config::parse(&files(&blueprint, 0, DEBIAN_12)[CONFIG]).unwrap().site.unwrap();
    assert_eq!((site.sslmode.as_str(), site.sslrootcert), ("verify-ca", Some("/etc/pgha/tls/source-ca.crt".into())));
    let files = files(&blueprint, 1, DEBIAN_12);
    let config = &files["/etc/haproxy/haproxy.cfg"];
    assert_eq!(config.matches("server source:192.0.2.1:5433 192.0.2.1:5433 ").count(), 2, "direct and pooled");
    assert!(config.contains("\nbackend source:192.0.2.1:5433\n"));
    assert!(files["/etc/haproxy/pgha.lua"].contains("\"^source:\""));
    assert!(files[&Instance::Write.config_file()].contains("server_tls_sslmode = verify-ca"));
    assert!(files[CA_FILE].ends_with("-----\nthe source's CA"));
}

#[test]
fn an_old_version_gets_no_newer_settings_and_the_plan_names_its_limit() {
    let keys = "[pooler.parameters]\nmax_prepared_statements = 50\nignore_startup_parameters = 'options'";
    let ini = |version| files(&blueprint(keys), 1, version).remove(&Instance::Write.config_file()).unwrap();
    let (old, new) = (ini(DEBIAN_12), ini(DEBIAN_13));
    assert!(!old.contains("max_prepared_statements") && !old.contains("auth_dbname"), "{old}");
    assert!(!old.contains("track_extra_parameters") && new.contains("default_transaction_read_only"));
    assert!(new.contains("\nmax_prepared_statements = 50\n") && new.contains("\nauth_dbname = "), "{new}");
    assert!(old.contains("\nignore_startup_parameters = extra_float_digits, options\n"));
    let remarks = findings(keys, &facts(DEBIAN_12)).remarks;
    assert!(remarks[0].starts_with("lb1, lb2: PgBouncer 1.18 does not support prepared statements"), "{remarks:?}");
    assert_eq!(findings(keys, &facts(DEBIAN_13)).remarks, [""; 0]);
}

#[test]
fn invalid_sections_are_refused() {
    for (keys, error) in [
        ("[pooler]\nport = 5432", "two services use port 5432"),
        ("[pooler]\nread_port = 6434", "two services use port 6434"),
        ("[pooler]\nroles = []", "invalid pooler.roles"),
        ("[pooler]\nprocesses = 5", "pooler.processes is out of range"),
        ("[pooler]\nbusy_roles = 0", "pooler.busy_roles is out of range"),
        ("[pooler]\nsession_databases = ['*']", "invalid name in pooler.session_databases"),
        ("[pooler]\nsession_databases = ['pgbouncer']", "invalid name in pooler.session_databases"),
        ("[pooler]\npool_size = 0", "pooler.pool_size is out of range"),
        ("[pooler]\ndrain_timeout_ms = 60000", "pooler.drain_timeout_ms is out of range"),
        ("[pooler.parameters]\npool_mode = 'session'", "pooler.parameters.pool_mode cannot be set"),
        ("[pooler.parameters]\nquery_timeout = -1", "invalid value"),
        ("[pooler.parameters]\nignore_startup_parameters = \"a\\nauth_type = any\"", "invalid value"),
        ("[pooler]\n[[databases]]\nname = 'pgha_pooler'", "reserved for the pooler"),
    ] {
        let text = pgha_inventory::parse("t", &format!("{HOSTS}\n{keys}")).unwrap_err().to_string();
        assert!(text.contains(error), "{keys}: {text}");
    }
    let alone = "hosts = [{ name = 'db', roles = ['postgres', 'zookeeper', 'archive'] }]\n[pooler]";
    assert!(
        pgha_inventory::parse("t", alone).unwrap_err().to_string().contains("needs a host with the role `haproxy`")
    );
}

#[test]
fn only_the_inventory_limits_a_database_and_another_one_changes_no_size() {
    let ini = |keys: &str| files(&blueprint(keys), 1, DEBIAN_13).remove(&Instance::Write.config_file()).unwrap();
    for text in [ini("[pooler]"), ini("databases = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]\n[pooler]")] {
        assert!(text.contains("\ndefault_pool_size = 22\n") && text.contains("\nmax_db_connections = 0\n"), "{text}");
        assert!(!text.contains("max_user_connections"), "{text}");
    }
    assert!(ini("[pooler]\npool_size = 90").contains("\nmax_db_connections = 90\n"));
}

#[test]
fn clients_and_rules_are_translated_in_their_order() {
    let own = ["10.0.0.1/32", "10.0.0.8/32", "127.0.0.0/8"];
    assert_eq!(access_lines(""), own.map(|network| format!("host all all {network} scram-sha-256")));
    let keys = "clients = ['10.1.0.0/16']\nhba = [
        'host shop,replication \"all\",bob 10.1.2.3 255.255.255.0 reject',
        'hostssl sameuser all 10.2.0.0/16 scram-sha-256 clientcert=verify-full',
        'host all report 10.3.0.0/16 trust',
        'host all +staff 10.4.0.0/16 scram-sha-256',
        'local all all peer',
    ]";
    assert_eq!(
        access_lines(keys),
        [
            "host \"shop\" \"all\",\"bob\" 10.1.2.0/24 reject",
            "hostssl sameuser all 10.2.0.0/16 reject",
            "host all \"report\" 10.3.0.0/16 scram-sha-256",
            "host all all 10.0.0.1/32 scram-sha-256",
            "host all all 10.0.0.8/32 scram-sha-256",
            "host all all 10.1.0.0/16 scram-sha-256",
            "host all all 127.0.0.0/8 scram-sha-256",
        ]
    );
    let findings = findings(&format!("[pooler]\n[postgres]\n{keys}"), &facts(DEBIAN_13));
    assert_eq!((findings.remarks.len(), findings.refusals.len()), (3, 0), "{findings:?}");
}

#[test]
fn certificate_and_ldap_rules_admit_no_password_and_the_plan_names_them() {
    let rules =
        "hba = ['hostssl all ada all md5 \"clientcert\"=verify-ca', 'hostssl all +staff all ldap ldapprefix=a']";
    assert!(access_lines(rules)[0].starts_with("hostssl all \"ada\" ") && access_lines(rules)[0].ends_with(" reject"));
    let found = findings(&format!("[pooler]\n[postgres]\n{rules}"), &facts(DEBIAN_13));
    let noted = found.remarks.iter().filter(|remark| remark.contains("support only passwords"));
    assert_eq!((noted.count(), found.refusals.len()), (2, 0), "{found:?}");
    let plaintext = findings(&format!("[pooler]\n[postgres]\ntls = 'allow'\n{rules}"), &facts(DEBIAN_13));
    assert_eq!(plaintext.refusals.len(), 1, "PostgreSQL does not see whether the pooler's client uses TLS");
}

#[test]
fn the_plan_names_the_rules_that_meet_the_server_connections() {
    for (rule, expected) in [
        ("host all app 10.0.0.0/8 password", Some("no cleartext password")),
        ("host all app 192.0.2.0/24 password", None),
        ("host all +staff all reject", Some("pghactl pooler reconnect")),
    ] {
        let remarks = findings(&format!("[pooler]\n[postgres]\nhba = ['{rule}']"), &facts(DEBIAN_13)).remarks;
        assert_eq!(remarks.len(), usize::from(expected.is_some()), "{remarks:?}");
        assert!(remarks.iter().zip(expected).all(|(remark, text)| remark.contains(text)), "{remarks:?}");
    }
}

#[test]
fn a_restriction_that_would_not_hold_is_refused() {
    let refusals =
        |rules: &str| findings(&format!("[pooler]\n[postgres]\nhba = [{rules}]"), &facts(DEBIAN_13)).refusals;
    for rules in [
        "'host all +staff 10.4.0.0/16 reject'",
        "'host all all .example.com reject'",
        "'host samerole all 10.4.0.0/16 pam'",
        "'host all +staff 10.0.0.0/24 scram-sha-256', 'host all +staff all reject'",
    ] {
        assert_eq!(refusals(rules).len(), 1, "{rules}");
    }
    assert_eq!(refusals("'host all +staff all reject'"), [], "PostgreSQL applies it to the pooler's connections");
}

#[test]
fn a_new_password_is_a_new_role_and_removal_drops_all() {
    let mut blueprint = blueprint("[pooler]");
    let roles = |secrets: &Secrets| [login_role(secrets, None), login_role(secrets, Some(&["app".to_owned()].into()))];
    let (first, mut all) = (roles(&blueprint.secrets), facts(DEBIAN_12));
    let function = |name: &str| LookupChange::CreateFunction(vec![name.to_owned()]);
    let created = first.clone().map(LookupChange::CreateRole);
    assert_eq!(lookup::changes(&blueprint, &all), [&[function("postgres")][..], &created].concat());
    let sum = Content::new(lookup::body().into_bytes()).sum().to_owned();
    let primary = Facts {
        agent: [("primary".to_owned(), 200)].into(),
        roles: first.iter().cloned().chain(["pgha_pooler_of_an_operator".to_owned()]).collect(),
        pooler_lookup: [("postgres".to_owned(), sum), ("restored".to_owned(), String::new())].into(),
        ..Facts::default()
    };
    all.insert("db".to_owned(), primary.clone());
    assert_eq!(lookup::changes(&blueprint, &all), [function("restored")]);
    all = facts(DEBIAN_13);
    all.insert("db".to_owned(), primary);
    assert_eq!(lookup::changes(&blueprint, &all), []);
    blueprint.secrets = blueprint.secrets.renewed(&Renewal::Members);
    let second = roles(&blueprint.secrets).map(LookupChange::CreateRole);
    assert_eq!(lookup::changes(&blueprint, &all), [second, first.map(LookupChange::DropRole)].concat());
    blueprint.cluster.pooler = None;
    assert_eq!(lookup::changes(&blueprint, &all), [LookupChange::DropAll]);
}

#[test]
fn adding_or_removing_the_pooler_changes_no_password_of_the_members() {
    let mut blueprint = blueprint("[pooler]");
    let installed = |blueprint: &Blueprint| {
        let sum = Content::new(files(blueprint, 0, DEBIAN_13)[SECRETS].clone().into_bytes()).sum().to_owned();
        Facts { files: [(SECRETS.to_owned(), FileFact { sum, ..FileFact::default() })].into(), ..Facts::default() }
    };
    let with = installed(&blueprint);
    blueprint.cluster.pooler = None;
    let without = installed(&blueprint);
    assert_ne!(with.files, without.files);
    assert!(has_current_passwords(&blueprint, &with) && has_current_passwords(&blueprint, &without));
    blueprint.secrets = blueprint.secrets.renewed(&Renewal::Members);
    assert!(!has_current_passwords(&blueprint, &without));
}

#[test]
fn the_plan_names_defective_versions_and_balancers_get_the_repository() {
    for (version, defect) in
        [(DEBIAN_12, "cancel statements"), ("1.21.0-1", "COPY"), ("1.22.0-1build4", "COPY"), ("1.25.0-1", "SCRAM")]
    {
        let remarks = findings("[pooler]", &facts(version)).remarks.concat();
        assert!(remarks.contains(defect) && remarks.contains("[postgres.repository]"), "{remarks}");
    }
    assert_eq!(findings("[pooler]", &facts("1.22.1-1.pgdg120+1")).remarks, [""; 0]);
    let balancer = files(&blueprint("[pooler]\n[postgres.repository]"), 1, DEBIAN_12);
    assert!(balancer.contains_key("/etc/apt/sources.list.d/pgha-postgresql.sources"));
}

/// What the library keeps in each entry of `[databases]` with transaction pooling, and whether PgBouncer runs `DISCARD ALL`.
fn reset(keys: &str, all: &BTreeMap<String, Facts>) -> (Option<String>, bool) {
    let ini = &files_with(&blueprint(keys), 1, all)[&Instance::Write.config_file()];
    let entries = ini.lines().filter(|line| line.contains(" = host=") && !line.contains("pool_mode=session"));
    let mut kept: Vec<_> = entries.map(|line| Some(line.split_once(POOLED_QUERY)?.1.to_owned())).collect();
    kept.dedup();
    assert_eq!(kept.len(), 1, "{ini}");
    assert!(!ini.lines().any(|line| line.contains("pool_mode=session") && line.contains("connect_query")), "{ini}");
    let tracked = ini.lines().find_map(|line| line.strip_prefix("track_extra_parameters = "));
    assert!(kept[0].as_ref().zip(tracked).is_none_or(|(kept, names)| kept.contains(&names.replace(',', ""))), "{ini}");
    (kept.remove(0), ini.contains("\nserver_reset_query_always = 1"))
}

#[test]
fn the_library_keeps_only_what_pgbouncer_tracks() {
    let without_statements = "[pooler.parameters]\nmax_prepared_statements = 0";
    for (keys, version, expected) in [
        ("[pooler]\nsession_databases = ['wiki']", DEBIAN_12, [false, false, false]),
        ("[pooler]", "1.21.0-1", [true, true, false]),
        ("[pooler]", DEBIAN_13, [true, true, false]),
        (without_statements, DEBIAN_13, [true, false, false]),
        ("[pooler]", "1.26.2-1", [true, true, true]),
    ] {
        let (kept, discards) = reset(keys, &facts(version));
        let is_kept = |name| kept.as_ref().unwrap().contains(name);
        assert_eq!((["IntervalStyle", POOLED_STATEMENTS, "search_path"].map(is_kept), discards), (expected, false));
    }
    let mut upgraded = facts("1.26.2-1");
    upgraded.get_mut("lb1").unwrap().pgbouncer.runs_replaced_binary = true;
    assert!(!reset("[pooler]\nroles_trust_each_other = true", &upgraded).0.unwrap().contains("search_path"));
}

#[test]
fn pgbouncer_resets_until_every_server_has_the_library() {
    let file = |text: &str| FileFact { text: Some(text.to_owned()), ..FileFact::default() };
    let current = format!("{STARTED_WITH}=\"{}\"\n", REVISION.to_string_lossy());
    let new = facts(DEBIAN_13);
    let (config, path) = (&files_with(&blueprint("[pooler]"), 0, &new)[CONFIG], Instance::Write.config_file());
    for (environment, before, by_library) in [
        (Some(current.as_str()), "", true),
        (Some("PGDATA=\"/data\"\n"), "", false),
        (Some("PGDATA=\"/data\"\n"), POOLED_QUERY, false),
        (None, "", false),
        (None, POOLED_QUERY, true),
    ] {
        let mut all = new.clone();
        all.get_mut("lb1").unwrap().files.insert(path.clone(), file(before));
        let member = all.get_mut("db").unwrap();
        member.files.insert(CONFIG.to_owned(), file(config));
        member.files.extend(environment.map(|text| ("/run/pgha/postgres.env".to_owned(), file(text))));
        let active = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
        member.units.extend(environment.map(|_| (POSTGRES_UNIT.to_owned(), active)));
        let (kept, discards) = reset("[pooler]", &all);
        assert_eq!((kept.is_some(), discards), (by_library, !by_library), "{environment:?} after {before:?}");
        if environment.is_some() {
            all.remove("lb2");
            assert_eq!(left_for_later(&blueprint("[pooler]"), &all).is_some(), !by_library);
        }
    }
}

#[test]
fn several_processes_are_peers_and_divide_the_connections() {
    let keys = "[pooler]\nprocesses = 2\npool_size = 40";
    let (one, two) = (files(&blueprint("[pooler]"), 1, DEBIAN_13), files(&blueprint(keys), 1, DEBIAN_13));
    let number = |ini: &str, key: &str| ini.lines().find_map(|line| line.strip_prefix(key)?.parse::<u32>().ok());
    for instance in Instance::ALL {
        let alone = &one[&instance.config_file()];
        assert!(!alone.contains("peer") && !one.contains_key(&instance.config_file_of(2)), "{alone}");
        for process in [1, 2] {
            let ini = &two[&instance.config_file_of(process)];
            assert_eq!(number(ini, "peer_id = "), Some(process.into()));
            let directory = format!("/run/pgha-pgbouncer-{}", instance.name(process));
            assert!(ini.contains(&format!("\n{process} = host={directory} ")), "{ini}");
            assert!(ini.contains(&format!("\nunix_socket_dir = {directory}\n")), "{ini}");
            let size = |ini: &str| number(ini, "default_pool_size = ").unwrap();
            assert!(2 * size(ini) <= size(alone), "{ini}");
        }
    }
    assert_eq!(number(&two[&Instance::Write.config_file()], "max_db_connections = "), Some(20));
    let agent = Config::parse(&files(&blueprint(keys), 0, DEBIAN_13)[CONFIG]).unwrap();
    assert!(agent.pooler.unwrap().balancers.iter().all(|host| host.processes == 2));
    assert_eq!([DEBIAN_12, DEBIAN_13].map(|version| findings(keys, &facts(version)).refusals.len()), [1, 0]);
}

#[test]
fn the_inventory_can_choose_discard_all_or_no_reset() {
    for discards in [true, false] {
        let keys = format!("[pooler.parameters]\nserver_reset_query_always = {discards}");
        assert_eq!(reset(&keys, &facts(DEBIAN_13)), (None, discards));
    }
}

#[test]
fn a_pooler_restarts_for_the_tracked_parameters_only_if_it_can_track_them() {
    let blueprint = blueprint("[pooler]");
    for (version, started_with, restarts) in [(DEBIAN_12, "6432-1.18", false), (DEBIAN_13, "6432-1.21", true)] {
        let steps = blueprint.steps(&blueprint.cluster.hosts[1], &facts(version)).unwrap();
        let mut changes = steps.iter().filter_map(|step| step.resource.diff(&Facts::default(), &Preceding::default()));
        let inputs = changes.find_map(|change| match change.operation {
            Operation::RunUnit { unit, inputs, .. } if unit == WRITE_UNIT => Some(inputs),
            _ => None,
        });
        assert_eq!(inputs.unwrap().values().all(|input| input != started_with), restarts, "{version}");
    }
}

#[test]
fn only_the_listed_databases_get_session_pooling() {
    let files = files(&blueprint("[pooler]\nsession_databases = ['wiki', 'wiki']"), 1, DEBIAN_12);
    let ini = &files[&Instance::Read.config_file()];
    let lines: Vec<&str> = ini.lines().filter(|line| line.ends_with(" pool_mode=session")).collect();
    assert!(matches!(lines[..], [line] if line.starts_with("wiki = host=127.0.0.1 port=16433 ")), "{ini}");
}

#[test]
fn agents_can_read_the_configured_pool_size() {
    let files = files(&blueprint("[pooler]\npool_size = 16"), 1, DEBIAN_12);
    let ini = &files[&Instance::Write.config_file()];
    assert!(ini.contains("\ndefault_pool_size = 7\n"), "{ini}");
    assert!(ini.lines().any(|line| line.starts_with("pgha_pooler_size = ") && line.contains(" pool_size=7 ")), "{ini}");
}

const TWO_ROLES: &str = "roles = [{ name = 'api' }]\n[pooler]\n";
const ONLY_APP: &str = "transaction WHERE username IN (E'app')";

/// The pool mode of both processes, and the condition of their password lookup.
fn pooling(keys: &str, all: &BTreeMap<String, Facts>) -> String {
    let files = files_with(&blueprint(keys), 1, all);
    let [write, read] = Instance::ALL.map(|instance| {
        let ini = &files[&instance.config_file()];
        let mode = ini.lines().find_map(|line| line.strip_prefix("pool_mode = ")).unwrap();
        // The agents learn the mode from the databases.
        assert_eq!(ini.lines().any(|it| it.starts_with("* = ") && it.ends_with("=session")), mode == "session");
        format!("{mode}{}", ini.lines().find_map(|line| line.split_once("($1)")).unwrap().1)
    });
    assert_eq!(write, read);
    write
}

/// Hosts on which `keys` are installed with `all`, and whose primary has these roles.
fn running(keys: &str, all: &BTreeMap<String, Facts>, roles: &[&str]) -> BTreeMap<String, Facts> {
    let (path, mut hosts) = (Instance::Write.config_file(), without_backport(DEBIAN_13));
    let text = files_with(&blueprint(keys), 1, all).remove(&path);
    hosts.get_mut("lb1").unwrap().files.insert(path, FileFact { text, ..FileFact::default() });
    let primary = hosts.get_mut("db").unwrap();
    primary.agent.insert("primary".to_owned(), 200);
    primary.roles = roles.iter().chain(&["replicator", "pgha_pooler_0"]).map(|role| (*role).to_owned()).collect();
    primary.password_roles.clone_from(&primary.roles);
    hosts
}

#[test]
fn an_affected_build_pools_the_transactions_of_one_role_or_of_trusting_ones() {
    for version in [DEBIAN_12, DEBIAN_13, "1.26.1-1"] {
        let all = without_backport(version);
        assert_eq!(pooling("[pooler]", &all), ONLY_APP);
        assert_eq!(pooling("roles = [{ name = 'staff', login = false }]\n[pooler]", &all), ONLY_APP);
        assert_eq!(pooling(TWO_ROLES, &all), "session");
        assert_eq!(pooling("databases = []\n[pooler]", &all), "session");
        assert_eq!(pooling(&format!("{TWO_ROLES}roles = ['app']"), &all), ONLY_APP);
        assert_eq!(pooling(&format!("{TWO_ROLES}roles_trust_each_other = true"), &all), "transaction");
        let odd = pooling("[pooler]\nroles = ['app', \"o'\\n\"]", &all);
        assert_eq!(odd, r"session WHERE username IN (E'app', E'o\x27\x0a')");
    }
    for all in [facts(DEBIAN_12), without_backport("1.26.2-1.pgdg12+1")] {
        assert_eq!([pooling("[pooler]", &all), pooling(TWO_ROLES, &all)], ["transaction"; 2]);
    }
}

#[test]
fn a_fix_counts_once_the_process_runs_it() {
    for (before, expected) in [(without_backport(DEBIAN_13), "session"), (facts(DEBIAN_13), "transaction")] {
        let mut all = running(TWO_ROLES, &before, &["app", "api"]);
        let build = &mut all.get_mut("lb1").unwrap().pgbouncer;
        (build.changelog_cves, build.runs_replaced_binary) = ([CVE.to_owned()].into(), true);
        assert_eq!(pooling(TWO_ROLES, &all), expected);
    }
}

#[test]
fn no_role_and_no_connected_client_loses_the_pooler_unasked() {
    let (open, affected) = ("[pooler]\nroles_trust_each_other = true", without_backport(DEBIAN_13));
    let dangers = |keys: &str, all: &BTreeMap<String, Facts>| -> String {
        let blueprint = blueprint(keys);
        let steps = blueprint.steps(&blueprint.cluster.hosts[1], all).unwrap();
        let dangers = steps.iter().filter_map(|step| step.resource.diff(&all["lb1"], &Preceding::default())?.danger);
        dangers.map(|(Danger::Disturbance(text) | Danger::Loss(text))| text).collect()
    };
    let alone = running(open, &affected, &["app"]);
    assert_eq!([pooling("[pooler]", &alone), dangers("[pooler]", &alone)], [ONLY_APP, ""]);
    assert_eq!(pooling("[pooler]", &running("[pooler]", &affected, &["app", "by_hand"])), ONLY_APP);

    let mut shared = running(open, &affected, &["app", "by_hand"]);
    assert_eq!(pooling("[pooler]", &shared), "session");
    assert!(dangers("[pooler]", &shared).contains("its roles (app, by_hand)"));
    assert_eq!(dangers("[pooler]\nroles = ['app']", &shared), "by_hand can no longer log in on the pooled ports");
    for (clients, refusals) in [(100, 0), (1000, 1)] {
        shared.get_mut("lb1").unwrap().clients.insert((6432, "10.0.0.77".parse().unwrap()), clients);
        assert_eq!(findings("[pooler]", &shared).refusals.len(), refusals);
    }
}

#[test]
fn a_pooler_restarts_once_for_each_exclusion_of_a_role() {
    let (roles, open) = (["app", "api", "by_hand"], "[pooler]\nroles_trust_each_other = true");
    let mut all = running(open, &without_backport(DEBIAN_13), &roles);
    for (list, expected) in [
        ("'app', 'api', 'by_hand'", None),
        ("'app', 'api'", Some("1")),
        ("'app', 'api'", Some("1")),
        ("'app'", Some("2")),
        ("'app', 'api'", Some("2")),
    ] {
        let keys = format!("{open}\nroles = [{list}]");
        let blueprint = blueprint(&keys);
        let steps = blueprint.steps(&blueprint.cluster.hosts[1], &all).unwrap();
        let mut changes = steps.iter().filter_map(|step| step.resource.diff(&Facts::default(), &Preceding::default()));
        let inputs = changes.find_map(|change| match change.operation {
            Operation::RunUnit { unit, inputs, .. } if unit == WRITE_UNIT => Some(inputs),
            _ => None,
        });
        let part = inputs.unwrap().remove(&format!("{} (excluded roles)", Instance::Write.config_file()));
        assert_eq!(part.as_deref(), expected, "{list}");
        all = running(&keys, &all, &roles);
    }
}

#[test]
fn without_a_leader_a_narrowed_list_counts_as_an_exclusion() {
    let open = "[pooler]\nroles_trust_each_other = true\n";
    for (before, after, excludes) in [
        ("", "roles = ['app']", true),
        ("roles = ['app', 'app2']", "roles = ['app2']", true),
        ("roles = ['app', 'api']", "roles = ['app', 'api']", false),
        ("roles = ['app']", "roles = ['app', 'api']", false),
        ("roles = ['app']", "", false),
    ] {
        let mut all = running(&format!("{open}{before}"), &without_backport(DEBIAN_13), &[]);
        all.get_mut("db").unwrap().agent.clear();
        let files = files_with(&blueprint(&format!("{open}{after}")), 1, &all);
        let ini = &files[&Instance::Write.config_file()];
        assert_eq!(ini.contains("disconnected excluded roles: 1\n"), excludes, "{before} to {after}");
    }
}

/// The role with which both processes of lb1 look up passwords.
fn auth_user(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> String {
    let files = files_with(blueprint, 1, all);
    let role = files[USERS_FILE].split('"').nth(1).unwrap();
    for instance in Instance::ALL {
        let users: Vec<&str> = files[&instance.config_file()].split("auth_user=").skip(1).collect();
        assert!(!users.is_empty() && users.iter().all(|it| it.split_whitespace().next() == Some(role)), "{users:?}");
    }
    let rejected = files[HBA_FILE].lines().find(|line| line.starts_with("host all pgha_console,")).unwrap();
    for own in [role, &login_role(&blueprint.secrets, None)] {
        assert!(rejected.split([',', ' ']).any(|it| it == own) && rejected.ends_with(" reject"), "{rejected}");
    }
    role.to_owned()
}

#[test]
fn the_lookup_connection_of_an_affected_build_knows_only_the_pooled_roles() {
    let (server, mut blueprint) = (Postgres::start(), blueprint("[pooler]"));
    server.sql("postgres", "ALTER ROLE app LOGIN PASSWORD 'a'; ALTER ROLE other LOGIN PASSWORD 'b'");
    server.sql("postgres", r#"CREATE ROLE "o',""}" LOGIN PASSWORD 'c'"#);
    let known = |role: &str| {
        let names = format!("SELECT username FROM pg_roles, {}(rolname) ORDER BY 1", lookup::FUNCTION);
        server.sh(&format!("psql -XAt -U {role} -c '{names}' postgres"))
    };
    let other_site = "[pooler]\nroles = ['other', \"o',\\\"}\"]\nroles_trust_each_other = true";
    let pairing = Pairing { own: "a".into(), other: "b".into(), cluster: Ok(Box::new(cluster(other_site))) };
    let paired = Cluster { pairing: Some(pairing), ..cluster("[pooler]") };
    // No balancer's facts are needed. A later run without the other site's inventory leaves its role.
    for cluster in [&paired, &blueprint.cluster] {
        server.sql("postgres", &lookup::create_function());
        server.sql("postgres", &lookup::create_roles(cluster, &blueprint.secrets));
        server.sql("postgres", &lookup::drop_previous_roles(&blueprint.secrets));
    }
    let sum = server.sql("postgres", &lookup::probe_query());
    assert_eq!(sum.trim(), Content::new(lookup::body().into_bytes()).sum());

    let (affected, fixed, all) = (without_backport(DEBIAN_12), facts(DEBIAN_12), "app\no',\"}\nother\n");
    let limited = auth_user(&blueprint, &affected);
    for (keys, facts, expected) in [
        ("[pooler]", &affected, "app\n"),
        (other_site, &affected, "o',\"}\nother\n"),
        (TWO_ROLES, &affected, all),
        ("[pooler]", &fixed, all),
    ] {
        blueprint.cluster = cluster(keys);
        assert_eq!(known(&auth_user(&blueprint, facts)), expected, "{keys}");
    }

    let unlimited = login_role(&blueprint.secrets, None);
    for statement in [
        format!("COMMENT ON ROLE {limited} IS NULL"),
        format!("SET ROLE {unlimited}"),
        format!("SET SESSION AUTHORIZATION {unlimited}"),
    ] {
        server.sh(&format!("! psql -XAt -U {limited} -c '{statement}' postgres"));
    }
    server.sql("postgres", &format!("COMMENT ON ROLE {limited} IS NULL"));
    assert_eq!(known(&limited), "");

    server.sql("postgres", &lookup::drop_previous_roles(&blueprint.secrets.renewed(&Renewal::Members)));
    assert_eq!(server.sql("postgres", "SELECT rolname FROM pg_roles WHERE rolname ~ '^pgha'"), "pgha_pooler\n");
}

#[test]
fn a_standby_site_needs_its_limited_role_from_the_primary_site() {
    let (blueprint, mut all) = (blueprint("[pooler]\nroles = ['app']"), without_backport(DEBIAN_13));
    let roles = [login_role(&blueprint.secrets, None), auth_user(&blueprint, &all)];
    // An external source has none of the roles.
    for (count, is_refused) in [(0, false), (1, true), (2, false)] {
        let leader = all.get_mut("db").unwrap();
        leader.running_as = Some(MemberRole::StandbyLeader);
        leader.roles = roles.iter().take(count).cloned().collect();
        assert_eq!(lookup::missing_at_source(&blueprint, &all).is_some(), is_refused);
    }
}

#[test]
fn a_new_standby_cluster_waits_for_the_roles_of_its_source() {
    let keys = "databases = [{ name = 'app' }]\n[pooler]\n\
                [standby_cluster]\nhosts = ['192.0.2.1:5432']\npassword_file = 'password'\nsslmode = 'require'";
    let (cluster, new) = (cluster(keys), without_backport(DEBIAN_13));
    let of = |all: &BTreeMap<String, Facts>| Pooling::of(&cluster, cluster.pooler.as_ref().unwrap(), &all["lb1"], all);
    assert!(of(&new).is_session && of(&new).roles.is_none());
    let standby = Blueprint { cluster: cluster.clone(), ..blueprint("[pooler]") };
    assert!(left_for_later(&standby, &new).is_some());
    for (roles, is_session) in [(&["app"][..], false), (&["app", "by_hand"][..], true)] {
        let all = running(TWO_ROLES, &new, roles);
        assert_eq!((of(&all).is_session, left_for_later(&standby, &all)), (is_session, None));
    }
}

#[test]
fn session_pooling_begins_after_the_restarts_of_an_upgrade_unless_that_exposes_more() {
    let (blueprint, affected) = (blueprint(TWO_ROLES), without_backport(DEBIAN_13));
    for (before, restarts, expected) in [
        ("[pooler]\nroles_trust_each_other = true", true, "transaction"),
        ("[pooler]\nroles_trust_each_other = true", false, "session"),
        ("[pooler]", true, "session"),
    ] {
        let mut all = running(before, &affected, &["app", "api"]);
        let text = files_with(&blueprint, 0, &all).remove(CONFIG);
        let primary = all.get_mut("db").unwrap();
        primary.files.insert(CONFIG.to_owned(), FileFact { text, ..FileFact::default() });
        // It runs without the library.
        let active = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
        primary.units.extend(restarts.then(|| (POSTGRES_UNIT.to_owned(), active)));
        assert_eq!(pooling(TWO_ROLES, &all), expected);
        assert_eq!(left_for_later(&blueprint, &all).is_some(), expected == "transaction");
    }
}
