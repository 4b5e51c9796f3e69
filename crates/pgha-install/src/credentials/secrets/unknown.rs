//! The list of secrets that the cluster uses and the secrets file lacks. They must not be generated.

use std::collections::{BTreeMap, BTreeSet};

use super::key_list;

/// The key of the list.
const UNKNOWN: &str = "unknown";

pub(super) fn listed(values: &BTreeMap<String, String>) -> Vec<String> {
    key_list::split(values.get(UNKNOWN).map_or("", String::as_str))
}

pub(super) fn set(values: &mut BTreeMap<String, String>, keys: &[String]) {
    if keys.is_empty() {
        values.remove(UNKNOWN);
    } else {
        values.insert(UNKNOWN.to_owned(), key_list::join(keys));
    }
}

pub(super) fn without_placeholders(values: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let (mut known, placeholders) = (values.clone(), BTreeSet::from_iter(listed(values)));
    known.retain(|key, _| !placeholders.contains(key));
    known
}
