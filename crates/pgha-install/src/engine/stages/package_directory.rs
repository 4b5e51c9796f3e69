//! Checks that the package directory has everything that the hosts lack.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::hosts::Hosts;
use crate::engine::outcome::Outcome;
use crate::host::apt::directory::DirectorySource;
use crate::host::facts::{Facts, Sources};
use crate::host::remote::Remote;
use crate::output::event::{Event, Failure};

/// Ends the run if a package is missing or damaged, and otherwise adds the directory's versions to `facts`. A host that lacks
/// nothing does not need the directory.
pub(super) async fn check(hosts: &Hosts<'_>, facts: &mut BTreeMap<String, Facts>) -> Result<(), Outcome> {
    let checks = hosts.remotes.iter().filter(|remote| remote.host.package_directory.is_some()).filter_map(|remote| {
        let facts =
            facts.get(&remote.name()).filter(|facts| crate::preflight::can_install_packages(remote.host, facts))?;
        (!facts.missing.is_empty() || !facts.missing_optional.is_empty()).then(|| (remote, facts.clone()))
    });
    let checks: Vec<_> = checks.collect();
    if checks.is_empty() {
        return Ok(());
    }
    hosts.reporter.report(&Event::Waiting { what: "the check of the package directory".to_owned() });
    let answers = hosts.require_all(join_all(checks.iter().map(|(remote, facts)| offer(remote, facts))).await)?;
    for ((remote, _), candidates) in checks.iter().zip(answers) {
        if let Some(facts) = facts.get_mut(&remote.name()) {
            facts.candidates.clone_from(&candidates);
            facts.sources = Some(Sources { candidates, ..Sources::default() });
        }
    }
    Ok(())
}

async fn offer(remote: &Remote<'_>, facts: &Facts) -> Result<BTreeMap<String, String>, Failure> {
    let source = match DirectorySource::open(remote, "check").await {
        Ok(Some(source)) => source,
        Err(failure) if !facts.missing.is_empty() => return Err(failure),
        _ => return Ok(BTreeMap::new()),
    };
    let optional = source.versions(&facts.missing_optional.iter().cloned().collect::<Vec<_>>()).into_keys();
    let missing: Vec<String> = facts.missing.iter().cloned().chain(optional).collect();
    source.check(&missing).await?;
    Ok(source.versions(&missing))
}
