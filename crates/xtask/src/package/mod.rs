//! `cargo xtask package`: builds a Debian package and a tarball with the same files, and their checksums.

mod copyright;
mod deb;
mod run;
mod tarball;
mod tree;
mod version;

pub(crate) use run::{Options, build, run};
