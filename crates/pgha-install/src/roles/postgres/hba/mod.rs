//! Client access as `pg_hba.conf` expresses it.

mod lines;
mod rule;
mod warnings;

pub(crate) use lines::{Lines, admitted, blocked, changes, lines, obstacle};
pub(crate) use rule::Rule;
