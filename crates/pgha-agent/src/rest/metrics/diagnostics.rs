//! The metrics of the current reason and findings.

use std::collections::BTreeMap;

use super::exposition::Exposition;
use crate::ha_loop::StatusSnapshot;

pub(super) fn render(out: &mut Exposition, published: &StatusSnapshot) {
    let mut counts = BTreeMap::<&str, usize>::new();
    for finding in published.findings.keys() {
        *counts.entry(finding.code()).or_default() += 1;
    }
    if !counts.is_empty() {
        out.gauges("pgha_finding", "Number of current findings with this code.", "code", counts);
    }
    if let Some((reason, _)) = &published.reason {
        out.gauges("pgha_reason", "1 for the reason code of the agent's last decision.", "code", [(reason.code(), 1)]);
    }
}
