//! What agents and balancers exchange about the source of an adoption.

use serde::{Deserialize, Serialize};

use crate::{types::address::Address, wire::codec::document};

/// The body of `POST /pgha/site/hold`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HoldBody {
    /// Ends long transactions instead of refusing.
    pub force: bool,
}

document!(HoldBody, "the hold request", "a JSON object with an optional `force`");

/// The name of a server of the source in HAProxy. No member's name has a colon.
pub fn source_server_name(address: &Address) -> String {
    format!("source:{}:{}", address.host(), address.port())
}
