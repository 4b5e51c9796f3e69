//! What a major upgrade would fail at, lose or change, each object by name.

pub(super) mod collations;
pub(super) mod concern;
pub(super) mod extensions;
pub(super) mod partitions;
mod replication;
pub(super) mod settings;
pub(super) mod sql;
pub(super) mod survey;
