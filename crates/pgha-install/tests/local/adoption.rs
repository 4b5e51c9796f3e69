//! An inventory with `[adopt]`: what its hosts get, and which runs are refused.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;

use pgha_core::config::{Config, DataOrigin, SslMode};
use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::{Renewal, Secrets};
use pgha_install::engine::plan::Plan;
use pgha_install::host::binaries::Programs;
use pgha_install::host::content::Content;
use pgha_install::host::facts::{Facts, FileFact, UnitFact};
use pgha_install::host::operation::Operation;
use pgha_install::preflight;
use pgha_install::roles::{Blueprint, Claim, registry};
use pgha_inventory::model::{Cluster, Leaving};
use pgha_inventory::{AdoptionIntent, edit};

type Hosts = BTreeMap<String, Facts>;

const CLUSTER: &str = r#"
cluster = { name = 'shop', firewall = true }
pooler = {}
hosts = [
    { name = 'db', address = '192.0.2.1', roles = ['postgres', 'zookeeper'] },
    { name = 'lb', address = '192.0.2.2', roles = ['haproxy', 'archive'] },
]
[postgres]
clients = ['10.0.0.0/8']
replication_user = 'pgha_replicator'
keep_superuser_password = true
md5_passwords = true
slots = { barman = {}, cdc = { database = 'a "b\', plugin = 'pgoutput' } }
"#;
const MEMBER: &str = "192.0.2.1";
const ELSEWHERE: &str = "198.51.100.1";
const UNIT: &str = "postgresql@15-main.service";

fn adopting(address: &str) -> String {
    format!(
        "{CLUSTER}[adopt]\nsystem_identifier = '17312000000000000001'\nmanager = 'debian'\ntls = false\n\
         [[adopt.hosts]]\naddress = '{address}'\ndata_dir = '/srv/main'\nconfig_file = '/srv/p.conf'\nunit = '{UNIT}'\n"
    )
}

fn load(text: &str, adoption_intent: AdoptionIntent) -> Blueprint {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.toml");
    let cluster = Cluster { adoption_intent, ..pgha_inventory::parse("t", text).unwrap() };
    let secrets = Secrets::load(&path, &cluster).unwrap();
    let pki = Pki::load(&path, &cluster, &registry::certificates(&cluster)).unwrap();
    let [agent, guard, pghactl] = [1, 2, 3].map(|byte| Content::new(vec![byte]));
    let programs = Programs { agent, guard, pghactl, machine: None, archive_agent: None };
    Blueprint { cluster, leaving: Leaving::default(), secrets, pki, programs, claim: Claim::default() }
}

fn plain(text: &str) -> Blueprint {
    load(text, AdoptionIntent::Keep)
}

fn destroying(text: &str, with_data: bool) -> Blueprint {
    let mut blueprint = plain(text);
    blueprint.leaving = Leaving::of(&blueprint.cluster, &["db".to_owned(), "lb".to_owned()], with_data);
    blueprint.cluster.hosts.clear();
    blueprint
}

fn blank() -> Hosts {
    ["db", "lb"].map(|name| (name.to_owned(), Facts::default())).into()
}

fn installed(text: &str) -> Hosts {
    let mut all = blank();
    for plan in Plan::make(&plain(text), &all).unwrap().hosts {
        for change in plan.items.iter().map(|item| &item.change).chain(&plan.manifest) {
            if let Operation::WriteFile(file) = &change.operation {
                let text = String::from_utf8(file.content.bytes().to_vec()).ok();
                let fact = FileFact { sum: file.content.sum().to_owned(), text, ..FileFact::default() };
                all.get_mut(&plan.host).unwrap().files.insert(file.path.clone(), fact);
            }
        }
    }
    all
}

fn running(mut all: Hosts, unit: &str) -> Hosts {
    let fact = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
    all.get_mut("db").unwrap().units.insert(unit.to_owned(), fact);
    all
}

fn cut_over(text: &str) -> Hosts {
    let mut all = running(installed(text), "pgha-agent.service");
    all.get_mut("db").unwrap().agent.insert("primary".to_owned(), 200);
    all
}

fn file<'a>(all: &'a Hosts, path: &str) -> &'a str {
    all["db"].files[path].text.as_deref().unwrap()
}

fn refuses(blueprint: &Blueprint, all: &Hosts, what: &str) -> bool {
    preflight::check(blueprint, all).refusals.iter().any(|refusal| refusal.what.contains(what))
}

#[test]
fn new_hosts_follow_the_source_and_let_it_follow_them() {
    let all = installed(&adopting(ELSEWHERE));
    let Config { site, bootstrap, postgres, .. } = Config::parse(file(&all, "/etc/pgha/agent.toml")).unwrap();
    assert_eq!(site.map(|it| (it.follows, it.sslmode)), Some((true, SslMode::Disable)));
    assert_eq!((bootstrap.origin, bootstrap.system_id().unwrap().0), (DataOrigin::Source, 17_312_000_000_000_000_001));
    assert_eq!(bootstrap.slots, plain(CLUSTER).cluster.slots);
    assert!(postgres.keep_superuser_password && !postgres.keep_data);
    assert_eq!(postgres.hba[0], "hostssl replication,postgres pgha_replicator 198.51.100.1/32 scram-sha-256");
    assert!(postgres.hba.contains(&"hostssl all all 10.0.0.0/8 md5".to_owned()));
    let rules: Vec<&str> = file(&all, "/etc/pgha/firewall.nft").lines().filter(|it| it.contains(ELSEWHERE)).collect();
    assert!(matches!(rules[..], [only] if only.contains("dport 5432")), "{rules:?}");
}

#[test]
fn data_in_place_is_kept_until_the_adoption_is_finished() {
    let text = adopting(MEMBER);
    let origin = |text: &str| {
        let config = Config::parse(file(&installed(text), "/etc/pgha/agent.toml")).unwrap();
        (config.bootstrap.origin, config.postgres.keep_data)
    };
    assert_eq!(origin(&text), (DataOrigin::Existing, true));
    assert_eq!(origin(&edit::finish_adoption(&text).unwrap()), (DataOrigin::Own, false));
}

#[test]
fn only_adopt_starts_advances_or_ends_an_adoption() {
    for text in [MEMBER, ELSEWHERE].map(adopting) {
        assert!(refuses(&plain(&text), &blank(), "does not start an adoption"));
        assert!(!refuses(&load(&text, AdoptionIntent::Advance), &blank(), "adoption"));
        assert!(refuses(&load(&text, AdoptionIntent::Advance), &cut_over(CLUSTER), "data of its own"));
        let all = cut_over(&text);
        assert!(refuses(&plain(CLUSTER), &all, "unfinished adoption"));
        assert!(refuses(&destroying(CLUSTER, true), &all, "unfinished adoption"));
        assert!(!refuses(&load(CLUSTER, AdoptionIntent::Finish), &all, "adoption"));
        assert!(!refuses(&plain(&[CLUSTER, file(&all, "/etc/pgha/adopt.toml")].concat()), &all, "adoption"));
    }
    let prepared = running(installed(&adopting(MEMBER)), UNIT);
    assert!(refuses(&plain(&adopting(MEMBER)), &prepared, "no agent manages"));
    assert!(refuses(&plain(&adopting(ELSEWHERE)), &prepared, "or place"));
}

#[test]
fn a_cluster_that_has_lost_all_hosts_of_its_source_can_be_changed() {
    let text = adopting(MEMBER);
    let lost = plain(text.split_once("[[adopt.hosts]]").unwrap().0);
    assert!(!refuses(&lost, &cut_over(&text), "adoption"));
    assert!(refuses(&lost, &running(installed(&text), UNIT), "has no hosts"));
    assert!(refuses(&lost, &cut_over(&adopting(ELSEWHERE)), "or place"));
}

#[test]
fn destroy_leaves_the_source_with_all_data() {
    let [in_place, moved] = [MEMBER, ELSEWHERE].map(adopting);
    let prepared = running(installed(&in_place), UNIT);
    assert!(refuses(&destroying(&in_place, true), &prepared, "also the source's"));
    assert!(!refuses(&destroying(&in_place, false), &prepared, "the source"));
    assert!(refuses(&destroying(&in_place, false), &cut_over(&in_place), "does not run"));
    assert!(refuses(&destroying(&moved, false), &cut_over(&moved), "since the cutover"));
    assert!(refuses(&destroying(&moved, true), &installed(&moved), "the source lacks"));
}

#[test]
fn the_roles_and_databases_of_the_source_stay_after_the_adoption() {
    let (mut blueprint, all) = (plain(CLUSTER), cut_over(CLUSTER));
    blueprint.secrets = blueprint.secrets.renewed(&Renewal::Members);
    let plan = Plan::make(&blueprint, &all).unwrap().database;
    assert!(plan.passwords.len() == 2 && plan.passwords.iter().all(|role| role != "postgres"), "{plan:?}");
    assert!(plan.owners.is_empty() && plan.databases.is_empty());
    assert!(refuses(&plain(&CLUSTER.replace("keep_super", "# ")), &all, "password of postgres"));
    assert!(refuses(&plain(&CLUSTER.replace("pgha_replicator", "replicator")), &all, "replicate as"));
}

#[test]
fn only_a_stanza_and_a_configuration_of_pgha_may_exist() {
    let text = adopting(ELSEWHERE);
    for path in ["/var/lib/pgbackrest/archive/shop/archive.info", "/etc/pgbackrest.conf"] {
        for (mut all, is_foreign) in [(blank(), true), (installed(&text), false)] {
            all.get_mut("lb").unwrap().files.insert(path.to_owned(), FileFact::default());
            assert_eq!(refuses(&plain(&text), &all, path), is_foreign, "{path}");
        }
    }
}

#[test]
fn mistakes_in_the_section_are_named() {
    for (right, wrong, error) in [
        (ELSEWHERE, "192.0.2.2", "only some hosts or roles"),
        (ELSEWHERE, "old.example", "cannot be the source's address"),
        ("'1731", "'x", "invalid adopt.system_identifier"),
        ("'debian'", "'patroni'", "do not match"),
        ("/srv/main", "/srv/..", "invalid adopt.hosts.data_dir"),
        (UNIT, "a b.service", "invalid adopt.hosts.unit"),
        ("keep_super", "# ", "would change the passwords"),
        ("barman", "db", "postgres.slots"),
    ] {
        let report = pgha_inventory::parse("t", &adopting(ELSEWHERE).replace(right, wrong)).unwrap_err().to_string();
        assert!(report.contains(error), "{report}");
    }
}
