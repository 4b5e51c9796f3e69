//! The effective settings, the environment, and the durability of a commit.

pub mod durability;
pub mod environment;
pub mod parameters;
mod rules;
mod server;
#[cfg(test)]
mod tests;

pub use rules::is_english;
pub use server::{Override, Server, Setting, Values};
