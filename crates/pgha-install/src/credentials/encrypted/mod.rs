//! A copy of the credentials for git, encrypted with age. As with git-crypt, commands work on the plaintext files.

mod age;
mod error;
mod merge;
mod plaintext;
mod sync;

pub(crate) use sync::{is_used, synchronize};
