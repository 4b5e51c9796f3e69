//! Two inventories as two sites: what they share, what their hosts get, and which runs are refused.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use pgha_core::config::{Config, DataOrigin};
use pgha_install::credentials::pki::{Authority, Pki};
use pgha_install::credentials::secrets::{Renewal, Secrets};
use pgha_install::engine::plan::Plan;
use pgha_install::host::binaries::Programs;
use pgha_install::host::content::Content;
use pgha_install::host::facts::{Facts, FileFact};
use pgha_install::host::operation::Operation;
use pgha_install::preflight;
use pgha_install::roles::pairing::Site;
use pgha_install::roles::{Blueprint, Claim, registry};
use pgha_inventory::model::{Cluster, Leaving};
use pgha_inventory::pairing;

type Hosts = BTreeMap<String, Facts>;

const SECTION: &str = "[standby_cluster]\nsource = '../main/inventory.toml'\n";
const EXTERNAL: &str = "[standby_cluster]\nhosts = ['192.0.2.9:5432']\nuser = 'copier'\npassword_file = 'password'\n";

/// The directories `main` and `dr`.
struct Sites(tempfile::TempDir);

impl Sites {
    fn new() -> Self {
        let sites = Self(tempfile::tempdir().unwrap());
        sites.write("main", "[[databases]]\nname = 'shop'\n");
        sites.write("dr", SECTION);
        sites.load("main");
        sites
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name).join("inventory.toml")
    }

    fn write(&self, name: &str, sections: &str) {
        let net = if name == "main" { "192.0.2" } else { "198.51.100" };
        let text = format!(
            "{sections}[cluster]\nname = '{name}'\nfirewall = true\n[pooler]\n\
             [[hosts]]\nname = '{name}-db'\naddress = '{net}.1'\nroles = ['postgres', 'zookeeper']\n\
             [[hosts]]\nname = '{name}-lb'\naddress = '{net}.2'\nroles = ['haproxy', 'archive']\n"
        );
        fs::create_dir_all(self.0.path().join(name)).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn load(&self, name: &str) -> Blueprint {
        self.saved(pgha_inventory::load(&self.path(name)).unwrap())
    }

    fn saved(&self, cluster: Cluster) -> Blueprint {
        let path = self.path(cluster.name.as_str());
        let secrets = Secrets::load(&path, &cluster).unwrap();
        let pki = Pki::load(&path, &cluster, &registry::certificates(&cluster)).unwrap();
        secrets.save().unwrap();
        pki.save().unwrap();
        let [agent, guard, pghactl] = [1, 2, 3].map(|byte| Content::new(vec![byte]));
        let programs = Programs { agent, guard, pghactl, machine: None, archive_agent: None };
        Blueprint { cluster, leaving: Leaving::default(), secrets, pki, programs, claim: Claim::default() }
    }

    fn paired(&self) -> (Blueprint, Blueprint) {
        let dr = self.load("dr");
        pairing::record(&pgha_inventory::load_other(&dr.cluster).unwrap().unwrap()).unwrap();
        (self.load("main"), dr)
    }
}

fn blank(blueprint: &Blueprint) -> Hosts {
    blueprint.cluster.hosts.iter().map(|host| (host.name.to_string(), Facts::default())).collect()
}

/// The hosts with the files of a first installation.
fn installed(blueprint: &Blueprint) -> Hosts {
    let mut all = blank(blueprint);
    for plan in Plan::make(blueprint, &all).unwrap().hosts {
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

fn with_primary(mut all: Hosts, host: &str) -> Hosts {
    all.get_mut(host).unwrap().agent.insert("primary".to_owned(), 200);
    all
}

fn text<'a>(all: &'a Hosts, host: &str, path: &str) -> &'a str {
    all[host].files[path].text.as_deref().unwrap()
}

fn config(all: &Hosts, host: &str) -> Config {
    Config::parse(text(all, host, "/etc/pgha/agent.toml")).unwrap()
}

fn refuses(blueprint: &Blueprint, all: &Hosts, what: &str) -> bool {
    preflight::check(blueprint, all).refusals.iter().any(|refusal| refusal.what.contains(what))
}

#[test]
fn the_sites_admit_each_other_except_to_zookeeper_and_the_repository() {
    let (main, dr) = Sites::new().paired();
    let all = installed(&main);
    let agent = config(&all, "main-db");
    assert_eq!(agent.bootstrap.origin, DataOrigin::Own);
    assert_eq!(config(&installed(&dr), "dr-db").bootstrap.origin, DataOrigin::Source);
    assert_eq!(agent.site.unwrap().agents[0].to_string(), "198.51.100.1:8008");
    assert_eq!(agent.postgres.replication_networks, ["192.0.2.1/32", "198.51.100.1/32"]);
    assert_eq!(agent.pooler.unwrap().balancers.len(), 2);
    let trusts = |path: &str| text(&all, "main-db", path).contains(dr.pki.authority(Authority::Cluster));
    let bundles = ["/etc/pgha/tls/ca.crt", "/etc/pgha/tls/zookeeper-ca.crt", "/etc/pgbackrest/tls/ca.crt"];
    assert_eq!(bundles.map(trusts), [true, false, false]);
    let rules = text(&all, "main-db", "/etc/pgha/firewall.nft");
    let is_open = |port: u16| rules.contains(&format!("dport {port} ip saddr 198.51.100."));
    assert_eq!([8008, 2281, 8432].map(is_open), [true, false, false]);
    let sections = text(&all, "main-lb", "/etc/haproxy/haproxy.cfg").split("\nbackend ");
    let remote = sections.filter(|it| it.contains("198.51.100.1:5432")).filter_map(|it| it.lines().next());
    assert_eq!(remote.collect::<Vec<_>>(), ["primary", "pooled_primary"]);
}

#[test]
fn pairing_changes_nothing_in_the_database_of_the_source() {
    let sites = Sites::new();
    let alone = sites.load("main");
    let before = with_primary(installed(&alone), "main-db");
    let (main, dr) = sites.paired();
    let site = Site { blueprint: &main, all: &before };
    assert!(site.is_outdated() && site.disruptive_change().is_none());
    assert!(!Site { blueprint: &main, all: &installed(&main) }.is_outdated());
    let database = Plan::make(&alone, &before).unwrap().database;
    assert_eq!(Plan::make(&main, &before).unwrap().database, database);
    // After a promotion, the second site wants the same databases and the same role for its poolers.
    assert!(Plan::make(&dr, &blank(&dr)).unwrap().database.is_empty());
    assert_eq!(Plan::make(&dr, &with_primary(installed(&dr), "dr-db")).unwrap().database, database);
}

#[test]
fn passwords_follow_a_rotation_at_either_site_and_survive_the_loss_of_one() {
    let sites = Sites::new();
    sites.paired();
    let shared = |it: &Secrets| {
        ["replication_password", "pooler_auth_secret", "shop_password"].map(|key| it.get(key).to_owned())
    };
    for (here, there) in [("main", "dr"), ("dr", "main")] {
        let renewed = sites.load(here).secrets.renewed(&Renewal::Members);
        renewed.save().unwrap();
        let other = sites.load(there).secrets;
        assert_eq!(shared(&other), shared(&renewed));
        assert_ne!(other.get("rest_password"), renewed.get("rest_password"));
    }
    let before = shared(&sites.load("dr").secrets);
    fs::remove_dir_all(sites.0.path().join("main")).unwrap();
    assert_eq!(shared(&sites.load("dr").secrets), before);
    sites.write("main", "[standby_cluster]\nsource = '../dr/inventory.toml'\n[[databases]]\nname = 'shop'\n");
    assert_eq!(shared(&sites.load("main").secrets), before);
}

#[test]
fn no_run_changes_a_mode_or_unpairs_by_accident() {
    let sites = Sites::new();
    let (main, dr) = sites.paired();
    assert!(refuses(&main, &blank(&main), "both would accept writes"));
    let all = with_primary(installed(&main), "main-db");
    assert!(!refuses(&main, &all, "paired"));
    pairing::remove(&sites.path("main")).unwrap();
    let mut alone = sites.load("main");
    assert!(refuses(&alone, &all, "paired with the cluster dr"));
    alone.cluster.unpairs = true;
    assert!(!refuses(&alone, &all, "paired"));

    sites.write("dr", "");
    let mut alone = sites.load("dr");
    alone.cluster.unpairs = true;
    assert!(refuses(&alone, &installed(&dr), "names no source"));
    assert!(refuses(&dr, &installed(&alone), "data of its own"));
}

#[test]
fn a_standby_site_can_be_recovered_and_applied_without_the_files_of_its_source() {
    let sites = Sites::new();
    let before = installed(&sites.paired().1);
    fs::remove_dir_all(sites.0.path().join("main")).unwrap();
    let is_refused = |blueprint: &Blueprint, all: &Hosts| {
        ["other site", "paired", "data of its own", "names no source"].iter().any(|what| refuses(blueprint, all, what))
    };
    let mut dr = sites.load("dr");
    assert!(is_refused(&dr, &before));
    dr.cluster.forget_other_site();
    assert!(!is_refused(&dr, &before));
    let recovered = installed(&dr);
    assert!(!is_refused(&dr, &recovered), "an interrupted recovery must resume");
    let agent = config(&recovered, "dr-db");
    assert_eq!((agent.site, agent.bootstrap.origin), (None, DataOrigin::Source));

    sites.write("dr", "[[databases]]\nname = 'shop'\n");
    let mut alone = sites.load("dr");
    alone.cluster.unpairs = true;
    assert!(is_refused(&alone, &recovered), "it must be promoted first");
    for all in [before, recovered] {
        assert!(!is_refused(&alone, &with_primary(all, "dr-db")));
    }
}

#[test]
fn errors_point_at_their_line() {
    let sites = Sites::new();
    sites.paired();
    for (sections, what, line) in [
        (SECTION.to_owned(), "already paired", 2),
        (SECTION.replace("main", "missing"), "cannot use the other site", 2),
        (format!("{SECTION}[postgres]\nlocales = ['de_DE.UTF-8']\n"), "postgres.locales differs", 2),
        (format!("{SECTION}slot = 'a'\n"), "cannot be combined", 3),
        (EXTERNAL.replace(":5432", ""), "invalid standby_cluster.hosts", 2),
        (EXTERNAL.replace("copier", "a b"), "invalid standby_cluster.user", 3),
        (format!("{EXTERNAL}sslmode = 'verify-ca'\n"), "do not match", 5),
    ] {
        sites.write("third", &sections);
        let error = pgha_inventory::load(&sites.path("third"))
            .and_then(|it| pgha_inventory::load_other(&it))
            .unwrap_err()
            .to_string();
        assert!(error.contains(what) && error.contains(&format!("inventory.toml:{line}:")), "{error}");
    }
}

#[test]
fn the_role_of_an_external_source_outlasts_the_section() {
    let sites = Sites::new();
    sites.write("dr", EXTERNAL);
    fs::write(sites.path("dr").with_file_name("password"), "it's secret\n").unwrap();
    let dr = sites.load("dr");
    assert_eq!(dr.secrets.role_password("copier"), "it's secret");
    let site = config(&installed(&dr), "dr-db").site.unwrap();
    assert_eq!((site.hosts[0].port(), site.sslmode.as_str()), (5432, "verify-full"));
    assert_eq!(site.sslrootcert, Some("/etc/ssl/certs/ca-certificates.crt".into()));
    dr.secrets.renewed(&Renewal::Members).save().unwrap();
    assert_ne!(sites.load("dr").secrets.role_password("copier"), "it's secret");
    sites.write("dr", "");
    assert_eq!(config(&installed(&sites.load("dr")), "dr-db").postgres.replication_user, "copier");
}
