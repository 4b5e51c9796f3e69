//! `init`: writes a first inventory for the hosts on the command line.

pub(crate) mod from;
mod host;
mod layout;
mod run;
mod text;

pub(crate) use host::HostArgument;
pub(crate) use run::run;
pub(crate) use text::Request;
