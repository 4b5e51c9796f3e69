//! Whether what the catalogs refer to outside the data directory loads and answers alike on both sides.
//!
//! The old server lists its [`Reference`]s, and its host turns them into [`Question`]s. These need no catalog, so a host
//! can answer them before it has any data, and nothing is loaded into a server that serves.

mod compare;
pub mod conninfo;
mod question;
mod reference;

pub use compare::{Comparison, OWN_ADDRESS, VERSION};
pub use question::{Answer, Answers, Facts, Kind, Options, Place, Probe, Question, Refusal};
pub use reference::{DATABASE_SQL, Reference, SERVER_SQL, Target, fingerprint};
