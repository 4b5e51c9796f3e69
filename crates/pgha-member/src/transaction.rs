//! A ZooKeeper transaction as a value, which the agent and the simulator both apply.

use std::sync::Arc;

use pgha_core::types::name::Epoch;
use pgha_core::wire::Znode;
use serde::{Deserialize, Serialize};

use crate::text;

/// One step. Where its condition does not hold the whole transaction is refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The znode has this version.
    Check {
        /// Which.
        znode: Znode,
        /// Its version.
        version: i32,
    },
    /// Makes a znode, which must not exist.
    Create {
        /// Which.
        znode: Znode,
        /// Its data.
        #[serde(with = "text")]
        data: Arc<[u8]>,
        /// It ends with the session of its maker.
        ephemeral: bool,
    },
    /// Replaces the data of a znode, which must exist.
    Set {
        /// Which.
        znode: Znode,
        /// Its new data.
        #[serde(with = "text")]
        data: Arc<[u8]>,
        /// The version that it must have; `None`: any.
        version: Option<i32>,
    },
    /// Deletes a znode, which must exist.
    Delete {
        /// Which.
        znode: Znode,
    },
}

impl Step {
    /// The znode that it is about.
    pub fn znode(&self) -> &Znode {
        match self {
            Self::Check { znode, .. }
            | Self::Create { znode, .. }
            | Self::Set { znode, .. }
            | Self::Delete { znode } => znode,
        }
    }

    /// Makes a znode that stays.
    pub fn create(znode: Znode, data: impl Into<Arc<[u8]>>) -> Self {
        Self::Create { znode, data: data.into(), ephemeral: false }
    }

    /// Makes a znode that ends with the session.
    pub fn create_ephemeral(znode: Znode, data: impl Into<Arc<[u8]>>) -> Self {
        Self::Create { znode, data: data.into(), ephemeral: true }
    }

    /// Replaces the data of a znode that was seen with this version; makes it where there was none.
    pub fn put(znode: Znode, data: impl Into<Arc<[u8]>>, seen: Option<i32>) -> Self {
        match seen {
            Some(_) => Self::Set { znode, data: data.into(), version: seen },
            None => Self::create(znode, data),
        }
    }
}

/// What it says of a member's leadership that its transaction was acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Proof {
    /// Nothing.
    None,
    /// The member leads from here on.
    Began(Epoch),
    /// It still did when the transaction was sent.
    Renewed(Epoch),
}

/// Steps that all happen, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// In their order: a later one finds what an earlier one has done.
    pub steps: Vec<Step>,
    /// What an acknowledgement proves.
    pub proves: Proof,
}

impl Transaction {
    /// A transaction that proves nothing.
    pub fn of(steps: impl Into<Vec<Step>>) -> Self {
        Self { steps: steps.into(), proves: Proof::None }
    }
}
