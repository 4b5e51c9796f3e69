//! Two clusters, 30 ms apart. Each section begins and ends with both sites healthy, whichever of them has the primary.

mod clients;
pub(crate) mod consumer;
pub(crate) mod disaster;
pub(crate) mod following;
pub(crate) mod foreign;
pub(crate) mod health;
pub(crate) mod install;
pub(crate) mod layout;
pub(crate) mod restore;
pub(crate) mod section;
pub(crate) mod switchover;
