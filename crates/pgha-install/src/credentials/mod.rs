//! The passwords and the PKI, which are stored beside the inventory.

pub mod copies;
pub mod pki;
pub mod secrets;
