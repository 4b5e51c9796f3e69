//! What the installer and the agent exchange about a major upgrade. The rules are in `decide/upgrade/`.

mod report;
mod state;

pub use report::{Concern, Rehearsal, RehearsalRequest, RehearsalState, Weight};
pub use state::{Installation, UpgradeState, UpgradeStatus};
