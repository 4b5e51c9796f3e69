//! The adoption of servers that pgha did not install. Sections between `adopt` and `finish` begin with either side serving.

pub(crate) mod afterwards;
pub(crate) mod case;
mod clients;
pub(crate) mod cutover;
mod health;
pub(crate) mod interruptions;
pub(crate) mod invalidated_slot;
mod inventory;
pub(crate) mod logical;
pub(crate) mod preparation;
pub(crate) mod section;
mod slot;
pub(crate) mod slow_rewind;
pub(crate) mod source;
