//! `pgha-install restore`: restores the cluster, a database, tables or a side copy, removes copies, or runs a restore test.
//!
//! The agent on a member restores the copy, and the cluster makes it the primary. The installer chooses the member, starts
//! each part and waits for it.

mod archiver;
pub(crate) mod args;
mod choice;
mod cluster;
pub(crate) mod command;
pub(crate) mod copy;
mod database;
mod databases;
mod extraction;
mod follow_up;
mod gates;
mod loss;
mod member;
mod members;
mod prepared;
mod removal;
mod restore_test;
mod side_copy;
mod table;
mod tables;
mod takeover;
mod test_run;
