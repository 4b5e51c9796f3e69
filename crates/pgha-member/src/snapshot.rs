//! The raw znodes of one observation.

use std::collections::BTreeMap;
use std::sync::Arc;

use pgha_core::types::name::NodeName;
use pgha_core::wire::Znode;
use serde::{Deserialize, Serialize};

use crate::text;

/// What a znode holds, and what ZooKeeper says of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// Its data.
    #[serde(with = "text")]
    pub data: Arc<[u8]>,
    /// Its version: 0 when it is made, and one more with each change.
    pub version: i32,
    /// The transaction that made this version (`mzxid`).
    pub modified: i64,
    /// The session that it ends with; 0 if it is persistent.
    pub owner: i64,
}

/// Everything of a cluster that was there at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// The session through which it was read.
    pub session: i64,
    /// The znodes that exist.
    pub znodes: BTreeMap<Znode, Stored>,
    /// Names under `members` that no member can have.
    pub strangers: Vec<String>,
}

impl Snapshot {
    /// A znode, if it exists.
    pub fn get(&self, znode: &Znode) -> Option<&Stored> {
        self.znodes.get(znode)
    }

    /// The members that have announced themselves.
    pub fn members(&self) -> impl Iterator<Item = (&NodeName, &Stored)> {
        self.znodes.iter().filter_map(|(znode, stored)| match znode {
            Znode::Member(name) => Some((name, stored)),
            _ => None,
        })
    }
}
