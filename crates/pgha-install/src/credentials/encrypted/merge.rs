//! The three-way merge of the plaintext files with a newer encrypted copy.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// Texts by name.
pub(super) type Files = BTreeMap<String, String>;
pub(super) type Digests = BTreeMap<String, Digest>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest(String);

impl Digest {
    pub(super) fn of(text: &str) -> Self {
        Self(STANDARD.encode(digest(&SHA256, text.as_bytes())))
    }
}

pub(super) fn digests(files: &Files) -> Digests {
    files.iter().map(|(name, text)| (name.clone(), Digest::of(text))).collect()
}

/// The files to take from `theirs`, or to remove if it lacks them. The error has those that both sides have changed since `base`.
pub(super) fn to_take(base: &Digests, ours: &Digests, theirs: &Digests) -> Result<Vec<String>, Vec<String>> {
    let names: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();
    let changed = names.into_iter().filter(|name| ![base.get(*name), ours.get(*name)].contains(&theirs.get(*name)));
    let (taken, conflicts): (Vec<_>, Vec<_>) = changed.cloned().partition(|name| ours.get(name) == base.get(name));
    if conflicts.is_empty() { Ok(taken) } else { Err(conflicts) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_change_of_either_side_is_lost() {
        let versions = [None, Some("a"), Some("b"), Some("c")];
        let side = |text: Option<&str>| text.map(|text| ("file".to_owned(), Digest::of(text))).into_iter().collect();
        for (base, ours, theirs) in (0..64).map(|n| (versions[n % 4], versions[n / 4 % 4], versions[n / 16])) {
            let changes: BTreeSet<_> = [ours, theirs].into_iter().filter(|it| *it != base).collect();
            match to_take(&side(base), &side(ours), &side(theirs)) {
                Ok(taken) => {
                    let merged = if taken.is_empty() { ours } else { theirs };
                    assert_eq!(Vec::from_iter(changes), Vec::from_iter((merged != base).then_some(merged)));
                }
                Err(_) => assert_eq!(changes.len(), 2),
            }
        }
    }
}
