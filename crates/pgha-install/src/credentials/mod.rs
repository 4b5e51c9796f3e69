//! The passwords and the PKI, which are stored beside the inventory.

pub mod copies;
pub(crate) mod encrypted;
pub mod pki;
pub mod secrets;
