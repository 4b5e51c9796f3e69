//! What keeps this member from leading, if it were its turn.

use super::memory::{Backoff, Memory};
use super::settings::Settings;
use crate::diagnostics::reason::Reason;
use crate::observation::{Disk, JobKind, Observation, Postgres, Watchdog};

/// Whether nothing about this member itself keeps it from leading: for others that wait for it to.
pub fn can_lead(settings: &Settings, memory: &Memory, obs: &Observation) -> bool {
    why_ineligible(settings, memory, obs).is_none()
}

/// Whether this member is a standby whose promotion would first have to replay a backlog of WAL.
pub fn is_replay_behind(settings: &Settings, obs: &Observation) -> bool {
    obs.postgres.standby().is_some_and(|it| it.received.ahead_of(it.replayed) > settings.handover_lag_bytes)
}

/// Why this member may not lead, if it were its turn.
pub(super) fn why_ineligible(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<Reason> {
    if settings.nofailover {
        Some(Reason::NoFailoverTag)
    } else if lacks_watchdog(settings, obs) {
        Some(Reason::WatchdogRequired)
    } else if !obs.guard_alive {
        Some(Reason::GuardMissing)
    } else if let Some(disk) = failing_disk(settings, memory, obs) {
        Some(Reason::DiskFailing { disk })
    } else if let Some(shortage) = obs.postgres.shortage() {
        Some(Reason::ReplayPaused { shortage: shortage.clone() })
    } else if let Some(failure) = obs.logins.as_ref().filter(|failure| failure.cause.is_local()) {
        Some(Reason::LoginsFail { why: failure.why.clone() })
    } else if let Postgres::Refusing { as_primary: false, refusal } = &obs.postgres {
        Some(Reason::PostgresRefuses { refusal: refusal.clone() })
    } else {
        memory.backs_off(JobKind::Promote, obs.now).map(Backoff::reason)
    }
}

/// Whether a primary must have a watchdog and this member could not arm one.
pub(super) fn lacks_watchdog(settings: &Settings, obs: &Observation) -> bool {
    settings.watchdog_required && matches!(obs.watchdog, Watchdog::Off | Watchdog::Unusable)
}

/// The disk, once it has been unsound for so long that it is no passing thing.
pub(super) fn failing_disk(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<Disk> {
    let ttl = settings.timing.ttl;
    let lasts = memory.disk.is_some_and(|trouble| {
        // A query that fills it with temporary files fails, and leaves room again. A disk that stays full still takes the record
        // of each transaction that fails for want of space.
        let full = obs.disk == Disk::Full && obs.now.since(trouble.since).0 >= ttl.0 / 2;
        full || obs.now.since(trouble.stuck) >= ttl
    });
    // Only people make a file system writable again. Where WAL is on another disk it moves on meanwhile, with nothing but failures.
    (obs.disk == Disk::ReadOnly || lasts && obs.disk != Disk::Sound).then_some(obs.disk)
}
