//! The phase of the server, which all its processes share.

use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;

use crate::postgres;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Started as a primary. Recovery has made commits visible that were still waiting for a standby.
    Recovered,
    /// No failover can discard a visible commit. That holds after a promotion, because no other member is eligible then.
    Serving,
    /// A shutdown has ended the wait of a commit.
    Stopping,
}

impl Phase {
    pub(crate) fn current() -> Self {
        let number = postgres::common().phase.load(SeqCst);
        [Self::Recovered, Self::Serving].into_iter().find(|it| *it as u8 == number).unwrap_or(Self::Stopping)
    }

    pub(crate) fn enter(self) {
        postgres::common().phase.store(self as u8, SeqCst);
    }

    /// Continues with `Serving`, unless a shutdown has begun meanwhile.
    pub(crate) fn leave(self) {
        if Self::current() == self {
            let _ = postgres::common().phase.compare_exchange(self as u8, Self::Serving as u8, SeqCst, SeqCst);
        }
    }
}

/// The postmaster works in the data directory.
pub(crate) fn begin() {
    let is_standby = Path::new("standby.signal").exists();
    postgres::common().must_skip_oids.store(is_standby, SeqCst);
    if is_standby { Phase::Serving } else { Phase::Recovered }.enter();
}

/// Whether commits wait for a standby, or will as soon as the checkpointer has announced that to the other processes.
pub(crate) fn is_synchronous() -> bool {
    postgres::commits_wait() || Phase::current() != Phase::Serving && postgres::has_standby_names()
}
