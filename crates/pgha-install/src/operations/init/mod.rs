//! `init`: writes a first inventory for the hosts on the command line.

pub(crate) mod args;
pub(crate) mod host;
pub(crate) mod layout;
pub(crate) mod run;
pub(crate) mod text;
mod version;
