//! What the catalogs refer to outside the data directory. All of it is read and tried as `postgres`.

mod ask;
mod carry;
mod derive;
mod installation;
mod login;
mod scratch;
#[cfg(test)]
mod tests;

pub(crate) use ask::ask;
pub(crate) use carry::{carry, fetch};
pub(crate) use derive::derive;
