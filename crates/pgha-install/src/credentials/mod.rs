//! The passwords and the PKI, which are stored beside the inventory.

pub(crate) mod atomic_file;
pub mod pki;
pub mod secrets;
