//! Refuses a pgBackRest that is too old for the cluster's version of PostgreSQL.

use super::names::PACKAGE;
use crate::host::facts::Facts;
use crate::inventory::model::{Cluster, Host};
use crate::roles::descriptor::Findings;

pub(super) fn check(cluster: &Cluster, host: &Host, facts: &Facts, findings: &mut Findings) {
    let offered = facts.sources.as_ref().and_then(|sources| sources.candidates.get(PACKAGE));
    let (subject, version, action) = match (&facts.pgbackrest.installed, offered) {
        (Some(installed), _) => (
            "it has",
            installed,
            "run `apt-get remove pgbackrest` on the host, so that the next run installs a newer one",
        ),
        (None, Some(offered)) => ("its package sources have", offered, "make a newer package pgbackrest available"),
        (None, None) => return,
    };
    if !is_too_old(cluster, version) {
        return;
    }
    let [major, minor, patch] = cluster.version.minimum_pgbackrest();
    let patch = if patch == 0 { String::new() } else { format!(".{patch}") };
    let what = format!(
        "{subject} pgBackRest {version}, but PostgreSQL {} needs {major}.{minor}{patch} or newer",
        cluster.version
    );
    let source = if cluster.repository.is_none() { ", which [postgres.repository] in the inventory adds" } else { "" };
    findings.refuse(host, what, format!("{action}; apt.postgresql.org has a current version{source}"));
}

/// Whether apt's current lists would install a version that is too old.
pub(in crate::roles) fn has_outdated_candidate(cluster: &Cluster, facts: &Facts) -> bool {
    facts.candidates.get(PACKAGE).is_some_and(|version| is_too_old(cluster, version))
}

/// `version` is that of the program or of its package, such as `2.55.1-1.pgdg120+1`. An unknown format is accepted.
fn is_too_old(cluster: &Cluster, version: &str) -> bool {
    let upstream = version.split(|char: char| !char.is_ascii_digit() && char != '.').next().unwrap_or_default();
    let numbers: Vec<u16> = upstream.split('.').map_while(|number| number.parse().ok()).collect();
    match numbers[..] {
        [major, minor] => [major, minor, 0] < cluster.version.minimum_pgbackrest(),
        [major, minor, patch, ..] => [major, minor, patch] < cluster.version.minimum_pgbackrest(),
        _ => false,
    }
}
