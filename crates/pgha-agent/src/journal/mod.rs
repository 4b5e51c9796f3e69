//! The decision journal: what the agent observed, decided and did, for replay in the simulator.
//!
//! [`pgha_member::journal`] defines the format and which iterations are recorded. Files are numbered; the newest is
//! written and the oldest are deleted. Nothing is synced: a power loss may cost the last seconds, but killing the agent
//! loses nothing.

mod handle;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use handle::Journal;
