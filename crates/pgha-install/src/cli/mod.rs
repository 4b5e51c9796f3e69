//! The command line: arguments, prompts, Ctrl-C and exit codes.

mod args;
mod dispatch;
mod exit;
mod interrupt;
mod local;
mod prompt;
#[cfg(test)]
mod released;
mod restore_args;

pub use dispatch::main;
