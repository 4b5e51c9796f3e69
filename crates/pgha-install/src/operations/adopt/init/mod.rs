//! `init --from`: reads a running source, and writes the inventory that adopts it.

mod access;
mod authentication;
mod delay;
mod differences;
mod discover;
mod draft;
mod durability;
mod hooks;
mod parameters;
mod patroni;
pub(crate) mod run;
#[cfg(test)]
mod tests;
mod translate;
