//! What Postgres takes in `postgresql.conf`: names, types, ranges, units; and what it refuses, said before it is stored.
//!
//! | module | what it is |
//! |---|---|
//! | [`Catalog`] | every setting that a server knows, from its `pg_settings`, or as PostgreSQL 15 has them |
//! | [`value`] | the text of a value, read as Postgres reads it |
//! | [`defaults`] | where pgha's defaults differ from PostgreSQL's, and why |
//! | [`owned`] | settings that pgha makes itself, each with the reason |
//! | [`start`] | what only a start of Postgres would find: settings that do not fit together, missing libraries |

mod catalog;
pub mod defaults;
mod owned;
mod refusal;
pub mod start;
pub mod value;

pub use catalog::{Catalog, Checked, Row};
pub use owned::{OWNED_PARAMETERS, owned};
pub use refusal::Refusal;
pub(crate) use refusal::did_you_mean;
