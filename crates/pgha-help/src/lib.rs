//! The subcommands `completions` and `man`, which `pgha-install` and `pghactl` share.

#![forbid(unsafe_code)]

mod generate;
mod man;

pub use generate::Generate;
