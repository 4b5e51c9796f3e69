//! What runs have applied of the inventory, which every host stores so that an outdated copy can be recognized.

mod history;
mod keys;
#[cfg(test)]
mod tests;

pub(crate) use history::{History, Undone};
pub(crate) use keys::Keys;
