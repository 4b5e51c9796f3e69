//! Decides whether a host's sources must be queried before the preflight checks.
//!
//! apt's lists may be empty or outdated, so they never justify a refusal. A query takes as long as `apt-get update`, so it runs
//! only if the lists give a reason for doubt, or if the version of a missing program must be judged.

use pgha_inventory::model::Host;

use super::repository::{self, CERTIFICATES_PACKAGE, SOURCE_FILE};
use crate::host::facts::{Facts, SourceQuery};
use crate::host::manifest::Manifest;
use crate::roles::blueprint::Blueprint;
use crate::roles::registry;

/// The query for `host`, if it needs one.
pub(crate) fn source_query(blueprint: &Blueprint, host: &Host, facts: &Facts) -> Option<SourceQuery> {
    let packages = &facts.missing | &facts.missing_optional;
    let is_program =
        |name: &str| registry::ALL.iter().filter_map(|role| role.preflight().program()).any(|it| it.package == name);
    let is_doubtful = packages.iter().any(|name| !facts.candidates.contains_key(name) || is_program(name));
    let query = SourceQuery { source_file: SOURCE_FILE, packages, ..SourceQuery::default() };
    let Some(wanted) = repository::of(&blueprint.cluster, host) else {
        let had_source = || Manifest::all_of(facts).iter().any(|manifest| manifest.has_file(SOURCE_FILE));
        return (is_doubtful || (!facts.missing.is_empty() && had_source())).then_some(query);
    };
    // apt cannot reach the repository until the run has installed that package.
    if repository::uses_https(wanted) && facts.missing.contains(CERTIFICATES_PACKAGE) {
        return None;
    }
    (is_doubtful || !repository::is_installed(wanted, facts)).then(|| SourceQuery {
        source: repository::source(wanted, facts),
        key_file: repository::key_file(wanted),
        key: wanted.key.as_ref().map(|key| key.content.clone()).unwrap_or_default(),
        ..query
    })
}
