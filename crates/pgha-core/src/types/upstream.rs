//! The server that a standby streams, rewinds or clones from.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{address::Address, name::NodeName};

/// Serialized as text; only an address has a colon.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Upstream {
    /// A member of this cluster.
    Member(NodeName),
    /// The primary of the source that a standby cluster follows.
    Source(Address),
}

impl Upstream {
    /// Whether it is this member.
    pub fn is(&self, member: &NodeName) -> bool {
        matches!(self, Self::Member(name) if name == member)
    }
}

impl From<NodeName> for Upstream {
    fn from(name: NodeName) -> Self {
        Self::Member(name)
    }
}

impl fmt::Display for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(name) => name.fmt(f),
            Self::Source(address) => write!(f, "the source at {address}"),
        }
    }
}
