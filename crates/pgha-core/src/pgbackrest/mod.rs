//! Reads pgBackRest's output, for the agent, the installer and the archive host.

mod files;
mod info;
mod interface;
mod json;
mod log;

pub use files::RepoFile;
pub use info::{DatabaseKey, DatabaseRef, Entry, Range, Repo, Sizes, Stanza, Stored, Tablespace, Wal};
pub use interface::INTERFACE;
pub use json::OutputError;
pub use log::LogLine;
