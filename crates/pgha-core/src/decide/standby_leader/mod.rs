//! Rules for the member that holds the leader lock of a standby cluster. It has no lease, because it accepts no writes. Its PostgreSQL
//! follows the source by the rules of any standby.

mod handover;
mod promotion;
mod records;
mod rules;

pub use promotion::promotion_obstacle;
pub(super) use rules::decide;
