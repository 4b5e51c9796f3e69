//! Znode `pgha/epoch`: a counter that increases with every new leader.

use serde::{Deserialize, Serialize};

use super::codec;
use super::error::WireError;
use crate::types::name::{Epoch, NodeName};

/// The newest leadership. Persistent; changed only together with `leader`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EpochRecord {
    /// Its number; 0 before the first.
    pub epoch: Epoch,
    /// The member that has it; unknown where there is none, or the znode is garbage.
    pub leader: Option<NodeName>,
    /// It was given back. Where `leader` is gone without that, its holder's lease may still run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub released: bool,
}

impl EpochRecord {
    /// Reads the znode.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        let (document, expected) = ("znode `pgha/epoch`", "a JSON object with `epoch` and `leader`");
        let record: Self = codec::read(document, expected, bytes)?;
        match record.leader {
            Some(_) => Ok(record),
            None => Err(WireError { document, expected, problem: "`leader` is missing".to_owned() }),
        }
    }

    /// Writes the znode.
    pub fn render(&self) -> Vec<u8> {
        codec::write(self)
    }
}
