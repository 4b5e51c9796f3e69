//! What the build scripts of pgha's programs share: the text of `--version`.

#![forbid(unsafe_code)]

mod git;
mod version;

pub use version::export_version;
