//! `POST /pgha/restore-point`: a restore point that the primary has just made and is about to archive.

use serde::{Deserialize, Serialize};

use crate::types::lsn::{Lsn, Timeline};
use crate::wire::codec::document;

/// A restore point, followed by an empty transaction and a WAL switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RestorePoint {
    /// Its name, for `recovery_target_name`.
    pub name: String,
    /// The end of its WAL record.
    pub lsn: Lsn,
    /// The timeline of that record.
    #[serde(default)]
    pub timeline: Option<Timeline>,
    /// The ID of the empty transaction, without its epoch. Its commit ends a recovery to any earlier time.
    pub xid: u64,
}

document!(RestorePoint, "the body of /pgha/restore-point", "a JSON object with `name`, `lsn` and `xid`");
