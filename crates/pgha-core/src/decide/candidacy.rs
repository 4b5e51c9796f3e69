//! Whether this member is eligible for promotion, judging only by its own state.

use super::memory::Memory;
use super::settings::Settings;
use super::upgrade::version::runs_other_version;
use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, Disk, JobKind, Observation, Postgres, Watchdog};
use crate::wire::Initialize;

/// Whether this member is eligible. It publishes that for the members that would wait for it.
pub fn can_lead(settings: &Settings, memory: &Memory, obs: &Observation) -> bool {
    why_ineligible(settings, memory, obs).is_none()
}

/// Whether this member is a standby whose promotion would first have to replay a backlog of WAL.
pub fn is_replay_behind(settings: &Settings, obs: &Observation) -> bool {
    obs.postgres.standby().is_some_and(|it| it.received.ahead_of(it.replayed) > settings.handover_lag_bytes)
}

/// Why this member must not be promoted.
pub(super) fn why_ineligible(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<Reason> {
    if runs_other_version(memory, obs) {
        return Some(Reason::OtherVersion);
    }
    foreign_standby(obs).or_else(|| why_unfit(settings, memory, obs))
}

/// A standby that has missed a change of the system identifier has a position that no candidate must wait for.
fn foreign_standby(obs: &Observation) -> Option<Reason> {
    let (Dcs::Seen(seen), Some(_)) = (&obs.dcs, obs.postgres.standby()) else { return None };
    let Initialize::Done(cluster) = seen.initialize else { return None };
    obs.postgres.system_id().filter(|mine| *mine != cluster).map(|mine| Reason::SystemIdMismatch { mine, cluster })
}

/// The same, whatever its major version.
pub(super) fn why_unfit(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<Reason> {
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
    } else if let Postgres::Unresponsive { was_primary: false, failure, .. } = &obs.postgres {
        Some(Reason::PostgresUnresponsive { why: failure.why.clone() })
    } else if let Some(failed) = memory.backs_off(JobKind::Promote, obs.now) {
        Some(failed.reason())
    } else if let Some(why) = &obs.obstacles.promotion {
        Some(Reason::PromotionBlocked { why: why.clone() })
    } else if let Dcs::Seen(cluster) = &obs.dcs {
        cluster.unreachable(&settings.me).map(|why| Reason::Unreachable { why })
    } else {
        None
    }
}

/// Whether a primary must have a watchdog and this member could not arm one.
pub(super) fn lacks_watchdog(settings: &Settings, obs: &Observation) -> bool {
    settings.watchdog_required && matches!(obs.watchdog, Watchdog::Off | Watchdog::Unusable)
}

/// The disk's fault, if it has lasted too long to be transient.
pub(super) fn failing_disk(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<Disk> {
    let ttl = settings.timing.base_ttl();
    let lasts = memory.disk.is_some_and(|trouble| {
        // A query that fills the disk with temporary files fails and frees the space. On a disk that stays full, WAL
        // still advances with the abort record of each failed transaction.
        let full = obs.disk == Disk::Full && obs.now.since(trouble.since).0 >= ttl.0 / 2;
        full || obs.now.since(trouble.stuck) >= ttl
    });
    // Only an operator can make a file system writable again. If WAL is on another disk, it advances meanwhile although
    // every transaction fails.
    (obs.disk == Disk::ReadOnly || lasts && obs.disk != Disk::Sound).then_some(obs.disk)
}
