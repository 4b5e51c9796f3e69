//! Compares the behavior of both sides before a move, while the old one still serves.

mod acceptance;
mod comparison;
mod environment;
mod logins;
mod new_members;
mod outside;
mod release;
mod settings;
mod sides;

pub(crate) use acceptance::{Acceptance, Purpose};
pub(crate) use comparison::{Comparison, Place, not_yet};
pub(crate) use new_members::of_new_members;
pub(crate) use sides::{Kind, Manager};
