//! A member that could not take over says so and makes way, and the cluster recovers if it is chosen anyway.

pub(crate) mod defects;
pub(crate) mod operator;
pub(crate) mod takeover;
