//! `pgha-install restore --database`: moves one database from a side copy to the primary.
//!
//! It is loaded under a staging name and renamed at the end, so its own name never has a part of it.

mod access;
mod catalog;
mod command;
#[cfg(test)]
mod tests;
mod transfer;

pub(crate) use command::{Selection, run};
