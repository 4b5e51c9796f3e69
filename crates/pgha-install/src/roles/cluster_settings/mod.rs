//! The cluster settings that the installer manages. They are stored in ZooKeeper, and not on any one host.

mod changes;
pub(crate) mod defaults;
mod failsafe;
mod initial;
pub(crate) mod strict;

pub use changes::{SettingChange, changes};
pub(crate) use initial::initial;
