//! `pgha-install logs`: the journals of all hosts as one timeline.

pub(crate) mod args;
pub(crate) mod command;
pub(crate) mod entry;
pub(crate) mod timeline;
