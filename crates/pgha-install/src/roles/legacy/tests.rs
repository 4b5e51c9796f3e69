//! Tests of the legacy access and of the upgrade order.

use std::collections::BTreeMap;

use pgha_core::wire::ClusterConfig;

use super::*;
use crate::host::facts::{Facts, FileFact};
use crate::host::manifest::{self, Manifest};
use crate::inventory::LegacyAccess::{self, *};
use crate::inventory::model::Cluster;
use crate::roles::postgres::names::CONFIG;

/// Members `a`, `b` and `c`; `c` has these tags.
fn cluster(sections: &str, tags: &str) -> Cluster {
    let hosts = format!(
        "{{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }}, {{ name = \"b\", roles = [\"postgres\"] }}, \
         {{ name = \"c\", roles = [\"postgres\"], tags = {{ {tags} }} }}"
    );
    crate::inventory::parse("t", &format!("hosts = [{hosts}]\n{sections}")).unwrap()
}

fn with_file(path: &str, text: String) -> Facts {
    let file = FileFact { text: Some(text), ..FileFact::default() };
    Facts { files: [(path.to_owned(), file)].into(), agent: [("replica".to_owned(), 200)].into(), ..Facts::default() }
}

fn format_1() -> Facts {
    with_file(CONFIG, "cluster = \"main\"\n[zookeeper]\n".to_owned())
}

fn with_manifest(path: &str, access: &[LegacyAccess]) -> Facts {
    let (installation, cluster) = ("i".to_owned(), "main".to_owned());
    let legacy_access = access.iter().copied().collect();
    let (resources, postgres) = (BTreeMap::new(), pgha_core::postgres::version::PgVersion::DEFAULT);
    with_file(
        path,
        Manifest { installation, cluster, resources, legacy_access, defaults: 0, postgres, secrets_generation: 0 }
            .text(),
    )
}

fn hosts(facts: [Facts; 3]) -> BTreeMap<String, Facts> {
    ["a", "b", "c"].map(str::to_owned).into_iter().zip(facts).collect()
}

fn kept_by(sections: &str, facts: [Facts; 3]) -> Vec<LegacyAccess> {
    kept(&cluster(sections, ""), &hosts(facts)).into_iter().collect()
}

const USUAL: [LegacyAccess; 5] =
    [PostgresPlaintext, RemoteSuperuser, RestPlaintext, StatsPlaintext, ZookeeperPlaintext];

#[test]
fn only_a_cluster_of_format_1_gets_legacy_access() {
    let new = Facts::default;
    assert_eq!(kept_by("", [new(), new(), new()]), []);
    assert_eq!(kept_by("", [with_file(CONFIG, "[tls]\n".to_owned()), new(), new()]), [], "an interrupted installation");
    assert_eq!(kept_by("", [with_manifest(manifest::PATH, &[]), new(), new()]), [], "format 2");
    assert_eq!(kept_by("", [format_1(), format_1(), new()]), USUAL);
    assert_eq!(kept_by("", [format_1(), with_manifest(manifest::BEGUN, &[]), new()]), USUAL, "ee7ee44 has tried");
}

#[test]
fn legacy_access_outlasts_the_upgrade_and_new_hosts() {
    let upgraded = || with_manifest(manifest::PATH, &USUAL);
    assert_eq!(kept_by("", [format_1(), upgraded(), upgraded()]), USUAL);
    assert_eq!(kept_by("", [upgraded(), Facts::default(), Facts::default()]), USUAL);
    assert_eq!(kept_by("", [with_manifest(manifest::BEGUN, &USUAL), Facts::default(), Facts::default()]), USUAL);
}

#[test]
fn each_key_closes_its_own_access_permanently() {
    for (sections, closed) in [
        ("[postgres]\ntls = \"require\"", PostgresPlaintext),
        ("[postgres.parameters]\nssl = \"off\"", PostgresPlaintext),
        ("[postgres]\nsuperuser = []", RemoteSuperuser),
        ("[rest]\nclear = \"checks\"", RestPlaintext),
        ("[rest]\nverify_client = \"required\"", RestPlaintext),
        ("[haproxy]\nstats_tls = true", StatsPlaintext),
        ("[zookeeper]\ntls = \"require\"", ZookeeperPlaintext),
    ] {
        let rest: Vec<_> = USUAL.into_iter().filter(|access| *access != closed).collect();
        assert_eq!(kept_by(sections, [format_1(), format_1(), format_1()]), rest, "{sections}");
        let was_away = with_manifest(manifest::PATH, &USUAL);
        assert_eq!(kept_by("", [was_away, with_manifest(manifest::PATH, &rest), Facts::default()]), rest);
    }
}

#[test]
fn an_operators_certificates_are_kept_and_pghas_own_are_not_taken_for_them() {
    let with_ssl = |facts| Facts { postgres_ssl: true, ..facts };
    assert_eq!(kept_by("", [with_ssl(format_1()), format_1(), format_1()]), LegacyAccess::ALL);
    assert_eq!(kept_by("", [with_ssl(with_manifest(manifest::PATH, &USUAL)), format_1(), format_1()]), USUAL);
    let mut interrupted = with_ssl(format_1());
    interrupted.files.extend(with_manifest(manifest::BEGUN, &USUAL).files);
    assert_eq!(kept_by("", [interrupted, Facts::default(), Facts::default()]), USUAL);
}

#[test]
fn the_synchronous_standby_follows_the_primary() {
    let order = |tags: &str, mut facts: [Facts; 3], mode: &str, synchronous: &[&str]| {
        facts[0].agent.insert("primary".to_owned(), 200);
        facts[0].synchronous = synchronous.iter().map(|name| (*name).to_owned()).collect();
        facts[0].settings = ClusterConfig::parse(format!("{{\"synchronous_mode\":{mode}}}").as_bytes()).ok();
        let order = Order::of(&cluster("", tags), &hosts(facts));
        (order.last.unwrap_or_default(), order.has_gap)
    };
    let old = || [format_1(), format_1(), format_1()];
    let upgraded = || with_manifest(manifest::PATH, &USUAL);
    assert_eq!(order("", old(), "true", &["c"]), ("c".to_owned(), false));
    assert_eq!(order("", old(), "\"quorum\"", &["b", "c"]), ("b".to_owned(), false));
    assert_eq!(order("nosync = true", old(), "true", &["b"]), ("b".to_owned(), true));
    assert_eq!(order("", old(), "false", &[]), (String::new(), false));
    assert_eq!(order("", [upgraded(), format_1(), format_1()], "true", &[]), (String::new(), false));
    let after_failover = [format_1(), upgraded(), upgraded()];
    assert_eq!(order("", after_failover, "true", &[]), (String::new(), true), "no gate may wait for a standby");
    let interrupted = [format_1(), upgraded(), format_1()];
    assert_eq!(order("", interrupted, "true", &["b"]), (String::new(), false));
}

#[test]
fn settings_that_a_release_accepted_are_ignored_with_a_remark() {
    let cluster = cluster("[postgres.parameters]\nupdate_process_title = false", "");
    assert!(cluster.parameters.is_empty());
    assert!(cluster.remarks.iter().any(|remark| remark.contains("update_process_title is ignored")));
}
