//! `GET /pgha/unlogged`: the unlogged relations whose contents a switchover would lose.

use serde::{Deserialize, Serialize};

use crate::wire::codec::document;

/// Unlogged tables that are not empty, and unlogged sequences that have been used.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Unlogged {
    /// The first [`Self::NAMED`] of them, as `database.schema.name`; tables come before sequences.
    pub relations: Vec<String>,
    /// How many there are.
    pub count: u64,
    /// Databases that could not be checked in time.
    pub unchecked_databases: u64,
}

document!(Unlogged, "the body of /pgha/unlogged", "a JSON object with `relations` and `count`");

impl Unlogged {
    /// At most this many are named.
    pub const NAMED: usize = 20;

    /// The warning if the primary's agent gives no list.
    pub const UNKNOWN: &str = "a new primary starts with empty unlogged tables; the agent could not list them";

    /// What to show before a switchover; `None` if nothing is lost.
    pub fn warning(&self) -> Option<String> {
        let unchecked = (self.unchecked_databases > 0)
            .then(|| format!("databases that could not be checked for unlogged tables: {}", self.unchecked_databases));
        let named = (self.count > 0).then(|| {
            let names = self.relations.join(", ").replace(char::is_control, "?");
            let more = self.count.saturating_sub(self.relations.len() as u64);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("the contents of these unlogged tables and sequences are lost on the new primary: {names}{more}")
        });
        named.into_iter().chain(unchecked).reduce(|one, other| format!("{one}; {other}"))
    }
}
