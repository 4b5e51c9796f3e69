//! Lists the differences in behavior of a move under `--plan`.

use std::collections::BTreeMap;

use super::hosts::Hosts;
use crate::engine::behavior::{Comparison, Purpose, not_yet};
use crate::engine::outcome::Outcome;
use crate::host::facts::Facts;

/// Leaves out the hosts that lack packages: what the run installs first is no difference.
pub(crate) async fn list_differences(
    hosts: &Hosts<'_>,
    all: &BTreeMap<String, Facts>,
    mut comparison: Comparison<'_>,
) -> Result<(), Outcome> {
    comparison.new.retain(|(remote, _)| {
        let is_ready = all.get(&remote.name()).is_some_and(|facts| facts.missing.is_empty());
        if !is_ready {
            hosts.reporter.report(&not_yet(&remote.name()));
        }
        is_ready
    });
    Box::pin(comparison.run(Purpose::Plan, hosts.options.acceptance, hosts.reporter)).await.map_err(|it| hosts.fail(it))
}
