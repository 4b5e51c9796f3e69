//! The state machine that orders the steps of a member's loop.
//!
//! A driver observes, performs each effect that [`Member::step`] returns, and passes back the result:
//!
//! ```text
//!   observe ─► Decided ─┬─► Write, Act, … ─┬─► Announce ─┬─► Rest ─► observe
//!                       │   one at a time  │             │
//!                       └──────────────────┘             └─► Write
//! ```
//!
//! Acknowledged writes ([`Member::acknowledged`]), requests and the end of a job can arrive at any time.

mod effect;
mod iteration;
mod state_machine;

pub use effect::{Effect, EffectResult, Look, Rest};
pub use iteration::Turn;
pub use state_machine::{Member, Stopping};
