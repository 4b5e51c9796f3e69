//! Answers the questions that are asked of both sides of a move, and carries over what can be.

pub(crate) mod outside;
pub(crate) mod settings;
