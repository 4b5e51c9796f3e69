//! The parts of the agent's configuration that are loaded at run time: reloadable settings, passwords and certificates.

pub(crate) mod reloadable;
pub(crate) mod secrets;
pub(crate) mod tls;
