//! Recognizes a member that release `d199420` has installed.

use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::roles::postgres::names::CONFIG;

/// True until the first pass of the member's upgrade is complete. An interrupted new installation has no manifest either, but
/// its agent has a certificate from the start.
pub(crate) fn is_format_1(facts: &Facts) -> bool {
    let config = facts.files.get(CONFIG).and_then(|file| file.text.as_deref());
    Manifest::of(facts).is_none() && config.is_some_and(|text| text.lines().all(|line| line.trim() != "[tls]"))
}
