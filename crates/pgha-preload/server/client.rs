//! Holds an answer back until this server is known to have been the only primary when it was computed.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::answer::{Answer, Lease, Primary, Uptime};
use crate::environment::{IS_COPY, LEASE_FILE, MEMBER_ROLES};
use crate::phase::{self, Phase};
use crate::postgres;
use crate::wait::{self, Terminated};

/// The lease as this process last read it. A running primary's lease only grows.
static READ_UNTIL: AtomicU64 = AtomicU64::new(0);
static FENCE_AT: AtomicU64 = AtomicU64::new(0);

/// The agent, pgBackRest and the other members must be able to repair a primary that no standby confirms. A copy has no lease.
pub(crate) fn is_exempt() -> bool {
    let is_role = |variable| std::env::var_os(variable).is_some_and(|role| postgres::is_session_role(&role));
    postgres::is_local_owner() || MEMBER_ROLES.into_iter().any(is_role) || std::env::var_os(IS_COPY).is_some()
}

/// Whether this session does the agent's own work on slots, which waits for no standby.
pub(crate) fn is_agent() -> bool {
    !postgres::wants_synchronous_commit() && postgres::is_local_owner()
}

pub(crate) fn await_answer() -> Result<(), Terminated> {
    if rule() == Answer::Now || is_exempt() {
        return Ok(());
    }
    let mut marker = None;
    wait::until(|| {
        read_lease();
        match rule() {
            Answer::Now => true,
            Answer::AfterRenewal => false,
            Answer::AfterRoundTrip => {
                marker = marker.or_else(postgres::flush_marker);
                marker.is_some_and(|marker| postgres::confirmed() >= marker)
            }
        }
    })?;
    Phase::Recovered.leave();
    Ok(())
}

fn rule() -> Answer {
    let lease = Lease { read_until: Uptime(READ_UNTIL.load(Relaxed)), fence_at: Uptime(FENCE_AT.load(Relaxed)) };
    // The postmaster's death ends the wait of every commit, too.
    let shows_unconfirmed = matches!(Phase::current(), Phase::Recovered | Phase::Stopping) || postgres::is_orphan();
    Primary { lease, is_synchronous: phase::is_synchronous(), shows_unconfirmed }.answer(postgres::uptime())
}

/// The content of the lease file; empty if there is none.
pub(crate) fn lease_file() -> String {
    std::env::var_os(LEASE_FILE).and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default()
}

fn read_lease() {
    let lease = Lease::parse(&lease_file());
    READ_UNTIL.store(lease.read_until.0, Relaxed);
    FENCE_AT.store(lease.fence_at.0, Relaxed);
}
