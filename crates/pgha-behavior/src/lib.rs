//! Whether a database behaves the same after a move: an adoption, a site switchover, a major upgrade or a new member.
//!
//! Each topic has the questions for both sides, their answers, and the comparison. The crate does no I/O.

mod difference;
pub mod logins;
pub mod outside;
pub mod release;
pub mod settings;
mod verdict;

pub use difference::{Difference, Name};
pub use verdict::{Differences, Verdict};
