//! Refuses an inventory whose PostgreSQL version differs from the installed one.

use std::collections::BTreeMap;

use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::roles::descriptor::{Findings, Refusal};
use crate::roles::{Blueprint, InstalledVersion};

/// Every verb runs this check before the others: paths and packages, and so most facts, depend on the version.
pub(crate) fn check_version(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<Refusal> {
    let (wanted, mut findings) = (blueprint.cluster.version, Findings::default());
    for host in blueprint.cluster.hosts.iter().chain(&blueprint.leaving.hosts) {
        let Some(facts) = all.get(host.name.as_str()) else { continue };
        // A host of another inventory is refused for that reason.
        if Manifest::of(facts).is_some_and(|manifest| manifest.installation != blueprint.secrets.installation()) {
            continue;
        }
        match InstalledVersion::other_than(wanted, facts) {
            Some(InstalledVersion::Cluster(installed)) => findings.refuse(
                host,
                format!("the cluster was installed with PostgreSQL {installed}, but the inventory specifies {wanted}"),
                format!(
                    "pgha cannot change the major version: set `postgres = {installed}` in [cluster]. To move to \
                     {wanted}, install a new cluster and copy the data (docs/guides/migration.md)"
                ),
            ),
            Some(InstalledVersion::Data { version, directory }) if !blueprint.leaving.has(host) => findings.refuse(
                host,
                format!("{directory} has data of PostgreSQL {version}, but the inventory specifies {wanted}"),
                format!("to use that data, set `postgres = {version}` in [cluster]; otherwise move the directory away"),
            ),
            _ => {}
        }
    }
    findings.refusals
}
