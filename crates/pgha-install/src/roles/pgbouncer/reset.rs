//! Whether PgBouncer runs `DISCARD ALL` after each transaction, so that no client inherits the session state of another.

use std::collections::BTreeMap;

use super::names::Instance;
use super::version::Version;
use crate::host::facts::Facts;
use crate::inventory::Pooler;

pub(super) const SETTING: &str = "server_reset_query_always";

/// The value without one in the inventory. `None` leaves the setting out, so that the next run decides alike.
pub(super) fn default(facts: &Facts, all: &BTreeMap<String, Facts>) -> Option<bool> {
    (!predates_reset(all)).then(|| !Version::of(facts).is_some_and(Version::mishandles_discard))
}

/// The applications of a pooler that has never reset may depend on state that lasts, and would fail at once.
fn predates_reset(all: &BTreeMap<String, Facts>) -> bool {
    let path = Instance::Write.config_file();
    let mut installed = all.values().filter_map(|facts| facts.files.get(&path)?.text.as_deref());
    installed.any(|text| !text.lines().any(|line| line.starts_with(SETTING)))
}

pub(super) fn recommendation(pooler: &Pooler, all: &BTreeMap<String, Facts>) -> Option<String> {
    (predates_reset(all) && !pooler.parameters.contains_key(SETTING)).then(|| {
        format!(
            "a pooled client's SET, locks and temporary tables pass to later clients of its role. To prevent that, check \
             your drivers against the pooler guide, and set `{SETTING} = true` in [pooler.parameters]"
        )
    })
}
