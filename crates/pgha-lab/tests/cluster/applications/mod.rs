//! Real clients through HAProxy and across a switchover, set up as docs/guides/applications.md describes.
//!
//! Each either works or ends with an error that the guide explains.

pub(crate) mod access;
pub(crate) mod balancer;
pub(crate) mod cdc;
pub(crate) mod client;
mod copy;
pub(crate) mod cron;
pub(crate) mod dump;
pub(crate) mod dumpall;
pub(crate) mod guide;
pub(crate) mod jdbc;
mod job;
pub(crate) mod layouts;
pub(crate) mod listen;
pub(crate) mod prepared;
pub(crate) mod replay;
pub(crate) mod settings;
mod stall;
pub(crate) mod stalls;
pub(crate) mod subscription;
pub(crate) mod switchover;
mod writer;
