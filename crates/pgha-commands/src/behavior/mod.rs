//! The requests with which the installer compares both sides of a move, and carries over what it can.

pub mod outside;
pub mod settings;
