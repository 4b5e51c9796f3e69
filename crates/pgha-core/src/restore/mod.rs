//! Point-in-time recovery: what can be restored, how, and how far a restore has come.
//!
//! The agent reads a [`Listing`] of the repositories. It yields the [`Catalog`] that operators see, and for a
//! [`Request`] either a [`Plan`] or a [`Refusal`].

mod branch;
mod catalog;
mod choice;
mod clone_request;
mod copy_state;
mod coverage;
mod earlier;
mod history_file;
mod listing;
mod plan;
mod refusal;
mod site_promotion;
mod target;
mod test_result;
#[cfg(test)]
mod tests;
mod time;

pub use branch::Branch;
pub use catalog::{Backup, BackupKind, Catalog, EarlierVersion, Gap, Repository, Span, Window};
pub use clone_request::CloneRequest;
pub use copy_state::{Commit, Connection, CopyId, CopyState, Phase, Progress, Purpose};
pub use history_file::{HistoryFile, RestoreMark};
pub use listing::{Listing, RepositoryListing};
pub use plan::{Plan, Route};
pub use refusal::{Answer, Cause, Refusal};
pub use site_promotion::promotion_without_backup;
pub use target::{DatabaseDrop, Request, Target, TargetError};
pub use test_result::TestResult;
pub use time::{TimeError, format_time, parse_time};
