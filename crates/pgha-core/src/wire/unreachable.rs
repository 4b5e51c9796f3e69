//! Who cannot connect to a member.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One member's report about another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unreachable {
    /// The reporting member reaches its agent, but not its PostgreSQL.
    FromMembers,
    /// No load balancer reaches both, although they reach other members.
    FromBalancers,
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FromMembers => "no other member can connect to its PostgreSQL",
            Self::FromBalancers => "no load balancer can connect to both its PostgreSQL and its agent",
        })
    }
}
