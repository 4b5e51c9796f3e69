//! Znode `config`: the cluster-wide settings, which operators change with `PATCH /config`.

mod document;
mod permanent_slot;
mod reader;
mod refused;
mod review;
mod settings;
#[cfg(test)]
mod tests;

pub use document::ClusterConfig;
pub use permanent_slot::PermanentSlot;
pub use refused::Refused;
pub use settings::{ClusterSettings, STRICT_BY_DEFAULT, SynchronousMode};
