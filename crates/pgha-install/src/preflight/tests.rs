//! Runs all preflight checks on invented facts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::check;
use crate::credentials::pki::Pki;
use crate::credentials::secrets::Secrets;
use crate::host::content::Content;
use crate::host::facts::{ClockAhead, DiskFact, Facts, FileFact, ListenerFact, UnitFact};
use crate::inventory;
use crate::inventory::model::{Cluster, Leaving};
use crate::roles::binaries::Programs;
use crate::roles::{Blueprint, registry};

const INVENTORY: &str = "hosts = [\n{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] },\n\
                             { name = \"b\", roles = [\"haproxy\"] } ]";

fn good(name: &str) -> Facts {
    Facts {
        os: "debian".to_owned(),
        os_version: "12".to_owned(),
        os_name: "Debian GNU/Linux 12".to_owned(),
        machine: "x86_64".to_owned(),
        hostname: name.to_owned(),
        machine_id: format!("id-{name}"),
        root: true,
        systemd: true,
        softdog: true,
        packages: BTreeMap::from([("locales".to_owned(), "2.36".to_owned())]),
        missing: BTreeSet::from(["postgresql-15".to_owned()]),
        disks: vec![DiskFact { path: "/var".to_owned(), free: 20 * 1024 * 1024, target: "/".to_owned() }],
        ..Facts::default()
    }
}

/// A blueprint without saved credentials.
fn blueprint(cluster: Cluster) -> Blueprint {
    let inventory = Path::new("/nowhere/t.toml");
    Blueprint {
        secrets: Secrets::load(inventory, &cluster).unwrap(),
        pki: Pki::load(inventory, &cluster, &registry::certificates(&cluster)).unwrap(),
        programs: Programs {
            agent: Content::new(Vec::new()),
            guard: Content::new(Vec::new()),
            pghactl: Content::new(Vec::new()),
            machine: Some("x86_64"),
        },
        leaving: Leaving::default(),
        cluster,
    }
}

/// The refusals after `change` is applied to the facts of host `a`.
fn found(change: impl FnOnce(&mut Facts)) -> Vec<String> {
    let cluster = inventory::parse("t", INVENTORY).unwrap();
    let mut facts = BTreeMap::from([("a".to_owned(), good("a")), ("b".to_owned(), good("b"))]);
    change(facts.get_mut("a").unwrap());
    let findings = check(&blueprint(cluster), &facts);
    findings.refusals.into_iter().map(|refusal| refusal.what).collect()
}

#[test]
fn good_hosts_pass() {
    assert_eq!(found(|_| {}), [""; 0]);
}

/// A defect, and the expected message.
type Case = (fn(&mut Facts), &'static str);

#[test]
fn each_bad_fact_is_refused() {
    let cases: [Case; 13] = [
        (|facts| facts.os_version = "11".to_owned(), "too old"),
        (|facts| facts.os = "fedora".to_owned(), "is not supported"),
        (|facts| facts.os_version = "13".to_owned(), "does not ship postgresql-15"),
        (|facts| facts.machine = "aarch64".to_owned(), "is built for x86_64"),
        (|facts| facts.disks[0].free = 1024, "not enough disk space: /var needs 2048 MiB, but 1 MiB"),
        (|facts| facts.machine_id = "id-b".to_owned(), "the same machine-id"),
        (|facts| facts.hostname = "b".to_owned(), "the same host name"),
        (|facts| facts.clock = ClockAhead { min: 90_500, max: 90_900 }, "its clock is 90.5 s ahead of b's"),
        (|facts| facts.root = false, "is not root"),
        (|facts| facts.systemd = false, "not running systemd"),
        (
            |facts| _ = facts.files.insert("/etc/pgha/secrets.toml".to_owned(), FileFact::default()),
            "already has passwords (/etc/pgha/secrets.toml), but /nowhere/t.secrets.toml is missing",
        ),
        (
            |facts| _ = facts.files.insert("/etc/pgbackrest/tls/ca.crt".to_owned(), FileFact::default()),
            "but /nowhere/t.pki/ca.crt is missing",
        ),
        (
            |facts| {
                facts.listeners.push(ListenerFact {
                    address: "0.0.0.0".to_owned(),
                    port: 5432,
                    process: "postgres".to_owned(),
                    unit: "postgresql@15-main.service".to_owned(),
                });
            },
            "port 5432 is in use by postgres (postgresql@15-main.service)",
        ),
    ];
    for (change, expected) in cases {
        let what = found(change);
        assert!(what.iter().any(|what| what.contains(expected)), "{expected}: {what:?}");
    }
}

#[test]
fn members_with_other_c_libraries_are_refused_unless_they_are_wanted() {
    let text = "hosts = [\n{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] },\n\
                    { name = \"b\", roles = [\"postgres\"] } ]";
    let facts = |second: &str| {
        let known = |name, glibc: &str| (String::from(name), Facts { glibc: glibc.to_owned(), ..good(name) });
        BTreeMap::from([known("a", "glibc 2.36"), known("b", second)])
    };
    let checked = |text: &str, second| {
        let cluster = inventory::parse("cluster.toml", text).unwrap();
        check(&blueprint(cluster), &facts(second))
    };
    let refused = checked(text, "glibc 2.31").refusals;
    assert!(refused.iter().any(|it| it.host.as_deref() == Some("b") && it.what.contains("2.31")), "{refused:?}");
    assert!(checked(text, "glibc 2.36").refusals.is_empty());
    let wanted = checked(&format!("{text}\n[postgres]\nmixed_glibc = true\n"), "glibc 2.31");
    assert!(wanted.refusals.is_empty() && wanted.remarks.iter().any(|it| it.contains("2.31")), "{wanted:?}");
}

#[test]
fn the_postgres_of_a_host_decides_which_parameters_exist() {
    let text = "hosts = [{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }]\n\
                    [postgres.parameters]\nadded_in_a_minor_release = 1\noutput_plugin_libraries = \"wal2json\"";
    let blueprint = blueprint(inventory::parse("cluster.toml", text).unwrap());
    let host = &blueprint.cluster.hosts[0];
    assert_eq!(blueprint.probes(host).unwrap().parameters.len(), 2);
    let steps = blueprint.steps(host, &BTreeMap::new()).unwrap();
    assert!(steps.iter().any(|step| step.resource.id() == "command parameters"), "a fresh host checks them later");
    let checked = |unknown: &[&str]| {
        let unknown_parameters = unknown.iter().map(|name| (*name).to_owned()).collect();
        check(&blueprint, &BTreeMap::from([("a".to_owned(), Facts { unknown_parameters, ..good("a") })]))
    };
    assert_eq!(checked(&[]).refusals, []);
    assert!(checked(&["added_in_a_minor_release"]).refusals[0].what.contains("added_in_a_minor_release"));
    let older = checked(&["output_plugin_libraries"]);
    assert!(older.refusals.is_empty() && older.remarks.iter().any(|it| it.contains("output_plugin")), "{older:?}");
}

#[test]
fn a_port_that_systemd_keeps_for_an_agent_is_not_in_use() {
    let kept = |facts: &mut Facts| {
        facts.listeners.push(ListenerFact {
            address: "0.0.0.0".to_owned(),
            port: 8008,
            process: "systemd".to_owned(),
            unit: String::new(),
        });
    };
    assert!(found(kept).iter().any(|what| what.contains("port 8008 is in use by systemd")), "some other socket unit");
    // The agent is restarting.
    let ours = |facts: &mut Facts| {
        kept(facts);
        let unit = UnitFact { load: "loaded".to_owned(), active: "activating".to_owned(), ..UnitFact::default() };
        facts.units.insert("pgha-agent.service".to_owned(), unit);
    };
    assert_eq!(found(ours), [""; 0]);
}

#[test]
fn pghas_own_listeners_are_no_conflict() {
    let ours = |facts: &mut Facts| {
        facts.listeners.push(ListenerFact {
            address: "0.0.0.0".to_owned(),
            port: 8008,
            process: "pgha-agent".to_owned(),
            unit: "pgha-agent.service".to_owned(),
        });
    };
    assert_eq!(found(ours), [""; 0]);
}
