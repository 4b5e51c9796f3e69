//! `pgha-install rotate`: replaces the CAs, the passwords or the recorded SSH host keys.

mod ca;
mod host_keys;
mod passwords;

pub(crate) use ca::{lost_cas, run as ca};
pub(crate) use host_keys::run as host_keys;
pub(crate) use passwords::run as passwords;
