//! The ways in which an operator deletes or corrupts znodes.

use std::sync::Arc;

use pgha_core::wire::Znode;
use pgha_member::transaction::{Step, Transaction};

use super::tree::Tree;

/// Znodes that are deleted, or hold garbage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// `leader` is deleted.
    Leader,
    /// `pgha/epoch` is deleted.
    Epoch,
    /// All of `pgha/` is deleted.
    Subtree,
    /// `status` is deleted.
    Status,
    /// `sync` is garbage.
    Sync,
    /// `failsafe` is garbage.
    Failsafe,
    /// `pgha/timelines` is garbage.
    Timelines,
    /// `config` is deleted.
    Config,
    /// `config` is garbage.
    ConfigGarbage,
    /// `initialize` is garbage.
    InitializeGarbage,
    /// `pgha/epoch` is garbage.
    EpochGarbage,
    /// `pgha/upgrade` is deleted.
    Upgrade,
    /// Everything is deleted.
    Everything,
}

/// What nobody can read.
const GARBAGE: &[u8] = b"{\"leader\": \xff";

impl Damage {
    /// What somebody can do at any time, and more than once.
    pub const REPEATED: [Self; 5] =
        [Self::Config, Self::ConfigGarbage, Self::InitializeGarbage, Self::EpochGarbage, Self::Status];

    /// What does it, where there is anything that could be damaged.
    pub fn done_to(self, tree: &Tree) -> Option<Transaction> {
        let exists = |znode: &Znode| tree.get(znode).is_some();
        let delete = |znode: Znode| exists(&znode).then_some(Step::Delete { znode });
        let spoil = |znode: Znode| exists(&znode).then(|| put(znode, GARBAGE.into()));
        let steps: Vec<Step> = match self {
            Self::Leader => delete(Znode::Leader).into_iter().collect(),
            Self::Epoch => delete(Znode::Epoch).into_iter().collect(),
            Self::Subtree => [Znode::Epoch, Znode::Timelines, Znode::Upgrade].into_iter().filter_map(delete).collect(),
            Self::Upgrade => delete(Znode::Upgrade).into_iter().collect(),
            Self::Status => delete(Znode::Status).into_iter().collect(),
            Self::Sync => spoil(Znode::Sync).into_iter().collect(),
            Self::Failsafe => spoil(Znode::Failsafe).into_iter().collect(),
            Self::Timelines => spoil(Znode::Timelines).into_iter().collect(),
            Self::Config => delete(Znode::Config).into_iter().collect(),
            Self::ConfigGarbage => spoil(Znode::Config).into_iter().collect(),
            Self::InitializeGarbage => spoil(Znode::Initialize).into_iter().collect(),
            Self::EpochGarbage => spoil(Znode::Epoch).into_iter().collect(),
            Self::Everything => tree.existing().cloned().map(|znode| Step::Delete { znode }).collect(),
        };
        (!steps.is_empty()).then(|| Transaction::of(steps))
    }
}

/// Writes into a znode, whatever its version.
pub fn put(znode: Znode, data: Arc<[u8]>) -> Step {
    Step::Set { znode, data, version: None }
}
