//! Client access as `pg_hba.conf` expresses it.

mod lines;
mod proxied;
mod rule;
mod source;
pub(crate) mod warnings;

pub(crate) use lines::{
    LOCAL_SUPERUSER, Lines, TRUSTED_SUPERUSER, admitted, blocked, changes, lines, lockout, may_cover_balancer,
    refusing_rule,
};
pub(crate) use proxied::{accepted, accepts};
pub(crate) use rule::Rule;
pub(crate) use source::for_source;
