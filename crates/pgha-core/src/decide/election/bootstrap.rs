//! Decides which member initializes a new cluster.

use super::acquire_lock::acquire_lock;
use crate::decide::candidacy::can_lead;
use crate::decide::memory::{Backoff, Memory};
use crate::decide::settings::Settings;
use crate::decide::view::{SETTLING, Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, ControlState, Dcs, JobKind, Member, Observation, Postgres, Role};
use crate::types::time::Millis;
use crate::wire::Initialize;

/// This also applies if the member that started a bootstrap is gone.
pub(super) fn decide(view: View<'_>, cluster: &Cluster) -> Verdict {
    if view.settings.nofailover {
        return view.verdict(Reason::NoFailoverTag, vec![]);
    }
    if view.lacks_watchdog() {
        return view.verdict(Reason::WatchdogRequired, vec![]);
    }
    if let Some(disk) = view.failing_disk() {
        return view.verdict(Reason::DiskFailing { disk }, vec![]);
    }
    let Some(begins_with) = begins_with(view.settings, view.obs) else {
        let reason =
            if view.settings.adoption.in_place { Reason::AwaitingAdoptedData } else { Reason::WaitingForCluster };
        return view.verdict(reason, vec![]);
    };
    if let Some(reason) = view.backing_off(begins_with).map(Backoff::reason) {
        return view.verdict(reason, vec![]);
    }
    // The znodes of an existing cluster may have just been deleted. Its members report that at once, and one of them
    // resumes as leader.
    let answered = view.memory.candidate.answered_since.map_or(Millis(0), |since| view.now().since(since));
    // Clients wait for an adopted primary, and no cluster can have begun without it.
    let is_first = view.settings.adoption.in_place && view.obs.data_dir_history.last_leader_epoch.is_none();
    let left = Millis(if is_first { 0 } else { view.timing().heartbeat.0.saturating_sub(answered.0) });
    let knows = |member: &Member| !member.is_empty && member.epoch.is_some();
    // A member with data goes first: it may have replayed an archive for hours.
    let has_data = |member: &Member| member.makes_cluster && begins_with == JobKind::Bootstrap;
    if left > Millis(0) || cluster.members.values().any(|member| knows(member) || has_data(member)) {
        return view.verdict(Reason::WaitingForCluster, vec![]).within(left.max(SETTLING));
    }
    let acquire = acquire_lock(&view, cluster, cluster.initialize == Initialize::Absent);
    view.verdict(Reason::TakingToBootstrap, vec![acquire])
}

/// The first job of a bootstrap on this member; `None` if its data is a standby's.
fn begins_with(settings: &Settings, obs: &Observation) -> Option<JobKind> {
    if settings.adoption.in_place {
        let Postgres::Stopped(control) = &obs.postgres else { return None };
        let was_standby = matches!(control.state, ControlState::ShutDownInRecovery | ControlState::InArchiveRecovery);
        return (!was_standby && !control.standby_signal && !control.backup_label).then_some(JobKind::Start);
    }
    let is_standby_cluster = matches!(&obs.dcs, Dcs::Seen(cluster) if cluster.mode().is_standby());
    let unrecorded = obs.data_dir_history.unrecorded || is_standby_cluster;
    match &obs.postgres {
        Postgres::NoData => Some(JobKind::Bootstrap),
        // A primary's data without a cluster: an interrupted bootstrap, or an existing database.
        Postgres::Stopped(control) if !control.standby_signal => Some(JobKind::Start),
        // A restored backup whose recovery outlasted an earlier hold of the leader lock.
        Postgres::Stopped(_) | Postgres::Starting { as_primary: false, .. } if unrecorded => Some(JobKind::Start),
        Postgres::Running(running) if unrecorded && matches!(running.role, Role::Standby(_)) => Some(JobKind::Start),
        _ => None,
    }
}

/// Whether there is no cluster yet, and this member has data for one, or is getting it: members without data wait for it.
pub fn makes_cluster(settings: &Settings, memory: &Memory, obs: &Observation) -> bool {
    let Dcs::Seen(cluster) = &obs.dcs else { return false };
    let has_data = match obs.job {
        Some(job) if job.abandoned => false,
        Some(job) if job.kind == JobKind::Bootstrap || job.kind == JobKind::Clone && cluster.mode().is_standby() => {
            true
        }
        _ => begins_with(settings, obs) == Some(JobKind::Start) && memory.backs_off(JobKind::Start, obs.now).is_none(),
    };
    let is_made = matches!(cluster.initialize, Initialize::Done(_)) || memory.known.is_some();
    let is_expected =
        settings.adoption.system_id.zip(obs.postgres.system_id()).is_none_or(|(wanted, own)| wanted == own);
    has_data && is_expected && !is_made && can_lead(settings, memory, obs)
}
