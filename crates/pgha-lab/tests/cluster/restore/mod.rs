//! `pgha-install restore`: point-in-time recovery, side copies, refusals, interruptions and restore tests.

pub(crate) mod bad_requests;
mod data;
pub(crate) mod installer;
pub(crate) mod interrupted;
pub(crate) mod large;
pub(crate) mod point_in_time;
pub(crate) mod pooled;
pub(crate) mod repository;
pub(crate) mod restore_test;
pub(crate) mod side_copy;
pub(crate) mod standby;
pub(crate) mod tables;
pub(crate) mod unarchived;
pub(crate) mod unfinished;
