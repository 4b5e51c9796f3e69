//! Workflows: ordered, named steps that resume after an interruption.
//!
//! A command lists its [`Step`]s, each with the [`Evidence`] that it can observe, and implements [`Workflow`]. [`schedule`]
//! combines that evidence with the [`Progress`] on the hosts, and [`execute`] runs what is left.
//!
//! Stored progress only saves work. Without it, as after a run of an earlier release, steps are repeated, so every action
//! must be safe to repeat.

mod progress;
mod runner;
mod schedule;
mod step;
mod store;

pub(crate) use progress::{Identity, Progress};
pub(crate) use runner::{checkpoint, execute, schedule};
pub(crate) use schedule::Schedule;
pub(crate) use step::{Evidence, Step, Workflow};
pub(crate) use store::Store;
