//! `POST /pgha/pooler/reconnect`: replaces the server connections of all poolers.

use serde::{Deserialize, Serialize};

use crate::wire::codec::document;

/// The body of `POST /pgha/pooler/reconnect`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ReconnectBody {
    /// Only the connections to this database.
    pub database: Option<String>,
}

document!(ReconnectBody, "the body of /pgha/pooler/reconnect", "a JSON object with an optional string `database`");
