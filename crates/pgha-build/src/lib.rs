//! What the build scripts of pgha's programs share: the text of `--version`, and the source of TLS's random seed.
//!
//! `cargo install --git` ignores the repository's `.cargo/config.toml`, so nothing that affects the programs is set there.

#![forbid(unsafe_code)]

mod entropy;
mod git;
mod version;

pub use entropy::disable_jitter_entropy;
pub use version::export_version;
