//! A major upgrade: a recorded change of the cluster's version and system identifier (docs/internals/safety.md, U1 to U6).
//!
//! ```text
//! requested ─► stopping ─► converting ─► linking ─► starting ─► released ─► finished
//!     └───────────┴─────┬──────┴────────────┘           └─────┬─────┘
//!                    canceled                             reverting ─► reverted
//! ```

mod cancellation;
pub(super) mod memory;
mod other_version;
mod pending;
mod primary;
mod release;
mod revert;
mod rules;
mod standby;
pub(super) mod version;

pub(super) use cancellation::decide as cancel;
pub(super) use release::Release;
pub(super) use rules::decide;
