//! `pgha-install site`: shows and changes the roles of two sites.

mod connect;
mod promote;
mod rejoin;
mod status;
mod switchover;

pub(crate) use promote::run as promote;
pub(crate) use rejoin::run as rejoin;
pub(crate) use status::run as status;
pub(crate) use switchover::run as switchover;
