//! Updates extensions to the default versions of the new installation.

use std::io;

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::upgrade::Concern;
use serde::Deserialize;

use super::concern::{blocker, note, warning};
use super::sql;

// In the order of their creation, so that each comes after those that it requires.
const OUTDATED: &str = "
SELECT quote_ident(extname) AS name, extversion AS old, default_version AS new
  FROM pg_extension JOIN pg_available_extensions ON name = extname WHERE extversion <> default_version ORDER BY oid";

#[derive(Debug, Deserialize)]
struct Outdated {
    name: String,
    old: String,
    new: String,
}

/// Returns a note for each update, and a blocker for each one that fails. `keep` gets an update's warnings as soon as it has ended.
pub(crate) async fn update(config: &Config, keep: impl Fn(Concern) -> io::Result<()>) -> anyhow::Result<Vec<Concern>> {
    let mut concerns = Vec::new();
    for database in sql::databases(config).await? {
        for Outdated { name, old, new } in sql::rows(config, &database, OUTDATED).await? {
            let subject = format!("the extension {name} in database \"{database}\"");
            let statement = format!("ALTER EXTENSION {name} UPDATE");
            concerns.push(match sql::execute_with_messages(config, &database, &statement).await {
                Ok((_, messages)) => {
                    if !messages.is_empty() {
                        let what = format!("the update of {subject}: {messages}");
                        keep(warning(what.clone())).context(what)?;
                    }
                    note(format!("{subject} is updated from {old} to {new}"))
                }
                Err(error) => blocker(
                    format!("{subject} cannot be updated from {old} to {new}: {error:#}"),
                    format!("remove what prevents `{statement}`, or drop the extension"),
                ),
            });
        }
    }
    Ok(concerns)
}
