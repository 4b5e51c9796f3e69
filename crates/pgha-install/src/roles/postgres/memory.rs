//! Derives PostgreSQL's memory settings from a host's memory.

use std::collections::BTreeMap;

use super::installed::installed_config;
use crate::host::facts::Facts;

const KIB_PER_MIB: u64 = 1024;

pub(super) fn settings(facts: &Facts) -> BTreeMap<String, String> {
    let shares_memory = facts.container.is_some() && !facts.memory_limited;
    keep_similar(from_memory(facts.memory, shares_memory), facts)
}

/// A container without a memory limit shares the host's memory with others, and assumes at most 1 GiB.
fn from_memory(memory_kib: u64, shared: bool) -> BTreeMap<String, String> {
    let memory = if shared { (memory_kib / KIB_PER_MIB).min(1024) } else { memory_kib / KIB_PER_MIB };
    let buffers = (memory / 4).clamp(64, 16 * 1024);
    [
        ("shared_buffers", format!("{buffers}MB")),
        ("effective_cache_size", format!("{}MB", (memory * 3 / 4).max(256))),
        ("maintenance_work_mem", format!("{}MB", (memory / 16).clamp(64, 1024))),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value))
    .collect()
}

/// Keeps installed values that are within 5%. Kernel versions report slightly different totals, which must not cause a restart.
fn keep_similar(mut wanted: BTreeMap<String, String>, facts: &Facts) -> BTreeMap<String, String> {
    let Some(config) = installed_config(facts) else { return wanted };
    let megabytes = |value: &str| value.strip_suffix("MB").and_then(|number| number.parse::<u64>().ok());
    for (name, value) in &mut wanted {
        // Format 1 has these values among the parameters.
        if let Some(has) = config.postgres.defaults.get(name).or_else(|| config.postgres.parameters.get(name))
            && let (Some(old), Some(new)) = (megabytes(has), megabytes(value))
            && old.abs_diff(new) * 20 <= new
        {
            value.clone_from(has);
        }
    }
    wanted
}
