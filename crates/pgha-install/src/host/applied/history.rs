//! The values that each key has had, and the changes that a copy of the inventory would undo.
//!
//! A copy has seen a revision if it has a value which that revision was the first to set. It is behind if it has an earlier
//! value of a key that was changed after the last revision it has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::keys::{Key, Keys};
use crate::host::facts::Facts;
use crate::host::manifest::{APPLIED, Manifest};
use crate::output::status::RunRecord;

/// The runs that have changed a key, oldest first.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct History {
    installation: String,
    revisions: Vec<Revision>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Revision {
    at: String,
    by: String,
    verb: String,
    /// The new digests; `None` for a key that was removed.
    changes: Vec<(Key, Option<String>)>,
}

/// The values of one key, each with the index of the revision that set it.
type Timeline<'a> = Vec<(usize, Option<&'a String>)>;

/// A change that a copy of the inventory lacks.
pub(crate) struct Undone<'a> {
    pub(crate) path: &'a str,
    action: &'static str,
    revision: &'a Revision,
}

impl fmt::Display for Undone<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Revision { at, by, verb, .. } = self.revision;
        write!(f, "{}: {} by {by} at {at} ({verb})", self.path.escape_debug(), self.action)
    }
}

impl History {
    /// The newest copy on the hosts. Attempts at a first installation do not count.
    pub(crate) fn of(all: &BTreeMap<String, Facts>, installation: &str) -> Self {
        let installed = all.values().filter(|facts| Manifest::of(facts).is_some());
        Self::newest(
            installed.filter_map(|facts| Some(facts.files.get(APPLIED)?.text.as_ref()?.as_bytes())),
            installation,
        )
    }

    /// A host that was unreachable has a shorter copy. An unreadable one counts as missing, and the next run rewrites it.
    pub(crate) fn newest<'a>(files: impl Iterator<Item = &'a [u8]>, installation: &str) -> Self {
        let copies = files.filter_map(|file| serde_json::from_slice::<Self>(file).ok());
        let newest = copies.filter(|copy| copy.installation == installation).max_by_key(|copy| copy.revisions.len());
        newest.unwrap_or_else(|| Self { installation: installation.to_owned(), revisions: Vec::new() })
    }

    /// The contents of the file.
    pub(crate) fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// Adds a revision if `keys` differ from the last one. Returns the paths of the changed keys, unless it is the first.
    pub(crate) fn record(&mut self, keys: &Keys<'_>, run: &RunRecord) -> BTreeSet<String> {
        let mut current: BTreeMap<&Key, Option<&String>> = keys.values.keys().map(|key| (key, None)).collect();
        current.extend(self.revisions.iter().flat_map(|it| &it.changes).map(|(key, value)| (key, value.as_ref())));
        let changed = current.into_iter().filter(|(key, value)| keys.values.get(*key) != *value);
        let changes: Vec<_> = changed.map(|(key, _)| (key.clone(), keys.values.get(key).cloned())).collect();
        let paths = changes.iter().filter(|_| !self.revisions.is_empty()).map(|(key, _)| key.path.clone()).collect();
        if !changes.is_empty() {
            self.revisions.push(Revision { at: run.at.clone(), by: run.by.clone(), verb: run.verb.clone(), changes });
        }
        paths
    }

    /// What a run with the inventory `file` would undo. `applied` is that inventory after the command's own edits, as by
    /// `remove`, which are deliberate.
    pub(crate) fn undone_by(&self, file: &Keys<'_>, applied: &Keys<'_>) -> Vec<Undone<'_>> {
        let (mut seen, mut reverted) = (BTreeMap::<&str, usize>::new(), Vec::new());
        let mut deleted = None;
        for (key, timeline) in self.timelines() {
            if deleted == Some(&key.entry) {
                continue;
            }
            let value = file.values.get(key);
            // Every copy once had the entries of the first revision, so it lacks one, and all its later keys, on purpose.
            if key.is_entry() && value.is_none() && matches!(timeline.first(), Some((_, Some(_)))) {
                deleted = Some(&key.entry);
            }
            let first = timeline.iter().find(|(_, earlier)| *earlier == value);
            let (Some(&(introduced, _)), Some(&(changed, current))) = (first, timeline.last()) else { continue };
            let of_entry = seen.entry(&key.entry).or_default();
            *of_entry = introduced.max(*of_entry);
            if value != current && value == applied.values.get(key) {
                let action = match (&key.element, value, current) {
                    (None, None, _) => "added",
                    (None, _, None) => "removed",
                    _ => "changed",
                };
                reverted.push((key, changed, action));
            }
        }
        let newest = seen.values().copied().max().unwrap_or(0);
        // Of that revision itself, only the entries count that the copy has: two operators may have made the same change.
        reverted.retain(|(key, changed, _)| *changed >= newest && seen[key.entry.as_str()] < *changed);
        // An entry stands for its keys, and a list for its elements.
        reverted.dedup_by(|(key, ..), (previous, ..)| [&key.path, &key.entry].contains(&&previous.path));
        reverted
            .into_iter()
            .map(|(key, at, action)| Undone { path: &key.path, action, revision: &self.revisions[at] })
            .collect()
    }

    /// The changes of earlier runs that `file` overwrites. A copy that has never had such a change, and one that edits it on
    /// purpose, can be the same text, so only the operator can tell them apart.
    pub(crate) fn replaced_by(&self, file: &Keys<'_>) -> Vec<Undone<'_>> {
        let mut replaced = Vec::new();
        for (key, timeline) in self.timelines() {
            // Every copy descends from the first revision.
            let Some(&(changed @ 1.., current)) = timeline.last() else { continue };
            if file.values.get(key) != current && current.is_some() {
                replaced.push((key, changed));
            }
        }
        replaced.dedup_by(|(key, _), (previous, _)| [&key.path, &key.entry].contains(&&previous.path));
        let undone = replaced.into_iter();
        undone.map(|(key, at)| Undone { path: &key.path, action: "set", revision: &self.revisions[at] }).collect()
    }

    fn timelines(&self) -> BTreeMap<&Key, Timeline<'_>> {
        let mut timelines = BTreeMap::new();
        for (index, revision) in self.revisions.iter().enumerate() {
            for (key, value) in &revision.changes {
                let absent_at_first = || if index == 0 { Vec::new() } else { vec![(0, None)] };
                timelines.entry(key).or_insert_with(absent_at_first).push((index, value.as_ref()));
            }
        }
        timelines
    }
}
