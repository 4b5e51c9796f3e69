//! Rules for the member that holds the leader lock. `rules` chooses among the others by the state of PostgreSQL.

mod catch_up;
mod demotion;
pub(super) mod failsafe_members;
mod handover;
mod housekeeping;
mod lease;
pub(super) mod memory;
mod rules;
mod serving;
mod start;
mod stopping;
mod succession;
mod succession_memory;
mod switchover_readiness;
mod wal_fetch;

pub(super) use handover::{due_request, overdue};
pub(super) use lease::{arming, leaving, next_wakeup, renewal};
pub(super) use rules::{decide, stale_lock};
pub(super) use serving::before_shutdown;
pub(super) use stopping::failed_standby;
pub(super) use succession::restore_sync;
