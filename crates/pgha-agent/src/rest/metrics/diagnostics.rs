//! The metrics of the current reason and findings.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pgha_core::config::Config;

use crate::ha_loop::StatusSnapshot;

pub(super) fn render(config: &Config, published: &StatusSnapshot) -> String {
    let mut text = String::new();
    if !published.findings.is_empty() {
        let _ =
            writeln!(text, "# HELP pgha_finding Number of current findings with this code.\n# TYPE pgha_finding gauge");
        let mut counts = BTreeMap::<&str, usize>::new();
        for finding in published.findings.keys() {
            *counts.entry(finding.code()).or_default() += 1;
        }
        for (code, count) in counts {
            let (scope, name) = (&config.cluster, &config.name);
            let _ = writeln!(text, "pgha_finding{{scope=\"{scope}\",name=\"{name}\",code=\"{code}\"}} {count}");
        }
    }
    if let Some((reason, _)) = &published.reason {
        let _ = writeln!(
            text,
            "# HELP pgha_reason 1 for the reason code of the agent's last decision.\n# TYPE pgha_reason gauge\n\
             pgha_reason{{scope=\"{}\",name=\"{}\",code=\"{}\"}} 1",
            config.cluster,
            config.name,
            reason.code()
        );
    }
    text
}
