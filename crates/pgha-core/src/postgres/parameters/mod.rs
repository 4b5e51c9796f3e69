//! Validates parameters of `postgresql.conf` before they are stored, and defines pgha's defaults.
//!
//! | Item | Purpose |
//! |---|---|
//! | [`Catalog`] | every parameter, from a server's `pg_settings` or built in for each version |
//! | [`value`] | parses a value as PostgreSQL does |
//! | [`defaults`] | where pgha's defaults differ from PostgreSQL's, and why |
//! | [`owned`] | the parameters that pgha manages |
//! | [`preload`] | how the lists of preloaded libraries add up |
//! | [`risks`] | valid values that deserve a warning or a refusal |
//! | [`secret`] | the values that may be secret |
//! | [`start`] | problems that only a start would reveal, such as conflicting values or missing libraries |

mod built_in;
mod catalog;
pub mod defaults;
mod owned;
pub mod preload;
mod refusal;
pub mod risks;
pub mod secret;
pub mod start;
pub mod value;

pub use catalog::{Catalog, Checked, Row};
pub use owned::{OWNED_PARAMETERS, owned};
pub use refusal::Refusal;
pub(crate) use refusal::did_you_mean;
