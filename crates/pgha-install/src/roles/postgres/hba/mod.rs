//! Client access as `pg_hba.conf` expresses it.

mod lines;
mod rule;
mod warnings;

pub(crate) use lines::{admitted, blocked, changes, lines, obstacle};
