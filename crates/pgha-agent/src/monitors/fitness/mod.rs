//! Tries the preconditions of a promotion, a start and a client's connection before they are needed.
//!
//! | file | checks |
//! |---|---|
//! | [`directories`] | everything that a promotion or a start writes to |
//! | [`launch`] | PostgreSQL's programs, and the right to start its unit |
//! | [`ports`] | that the other members can be connected to |
//!
//! Logins, the data disk, the guard, the watchdog and parameters have checks of their own.

mod directories;
mod launch;
pub(crate) mod local;
pub(crate) mod ports;
