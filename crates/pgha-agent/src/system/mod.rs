//! The operating system: systemd, the boot ID, threads, child processes and disk I/O that may hang.

pub(crate) mod boot;
pub(crate) mod cancellation;
pub(crate) mod command;
pub(crate) mod directory;
pub(crate) mod fd_store;
pub(crate) mod io_worker;
pub(crate) mod keepalive;
pub(crate) mod runtime;
pub(crate) mod syncfs;
pub(crate) mod systemd;
