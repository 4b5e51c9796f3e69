//! Restore of the cluster: a restored copy beside one member's data directory becomes the primary (docs/internals/safety.md, R1 to R4).
//!
//! ```text
//!  preparation                           handover        takeover
//!  Requested ─► Promoting ─► Ready ─────► HandingOver ─► Installing ─► Done ─► abandoned: the others rejoin
//!  the cluster serves its old data       no primary                    the point of no return
//! ```
//!
//! Until the last step nothing that an election depends on has changed. If the restore is interrupted, the cluster therefore
//! elects a leader for its old data as usual, and that leader cancels the restore.

mod abandoned;
mod handover;
pub(super) mod memory;
mod pending;
mod preparation;
mod rules;
mod takeover;

pub(super) use preparation::next_step;
pub(super) use rules::decide;
