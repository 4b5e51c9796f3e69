//! `init --from`: reads a running source, and writes the inventory that adopts it.

mod access;
#[cfg(test)]
mod access_tests;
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
