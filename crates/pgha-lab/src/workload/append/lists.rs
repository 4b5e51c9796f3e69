//! The key and element types of the append workload.

use std::collections::HashMap;

/// A list's name within a run.
pub type Key = i64;

/// What is appended; no two appends of a run have the same.
pub type Element = i64;

/// The lists of a run by key.
pub(super) type Lists = HashMap<Key, Vec<Element>>;
