//! What every member of a cluster with two sites knows and does, whatever its role (docs/internals/safety.md, T1 to T6).

pub(super) mod memory;
pub(super) mod record;
pub(super) mod source;
pub(super) mod superseded;
