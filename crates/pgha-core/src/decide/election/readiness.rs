//! Whether this member and its PostgreSQL are ready for a promotion.

use std::ops::ControlFlow::{self, Break, Continue};

use crate::decide::action::{Action, Drain, StartAs};
use crate::decide::candidacy::why_ineligible;
use crate::decide::logins;
use crate::decide::memory::Backoff;
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, Disk, JobKind, Postgres, Role, Running, Standby};
use crate::types::time::Millis;
use crate::wire::Unreachable;

/// The result of one check: a verdict, or the view for the next check.
pub(super) type CheckResult<'v> = ControlFlow<Verdict, View<'v>>;

/// Only a running standby can be promoted. A stopped Postgres is started as one, and then also serves reads.
pub(super) fn standby(view: View<'_>) -> ControlFlow<Verdict, (View<'_>, &Running, &Standby)> {
    let obs = view.obs;
    Break(match &obs.postgres {
        Postgres::NoData | Postgres::Unusable(_) => view.verdict(Reason::WaitingForCluster, vec![]),
        Postgres::Starting { .. } => view.verdict(Reason::Starting, vec![]),
        Postgres::Unresponsive { failure, .. } => {
            view.verdict(Reason::PostgresUnresponsive { why: failure.why.clone() }, vec![])
        }
        Postgres::Refusing { refusal, .. } => {
            view.verdict(Reason::PostgresRefuses { refusal: refusal.clone() }, vec![])
        }
        Postgres::Stopped(_) if obs.data_dir_history.rewind_unfinished => {
            view.verdict(Reason::WaitingForCluster, vec![])
        }
        Postgres::Stopped(_) => {
            if let Some(reason) = view.backing_off(JobKind::Start).map(Backoff::reason) {
                return Break(view.verdict(reason, vec![]));
            }
            // A primary in failsafe mode is still the upstream.
            let primary = view.obs.promise.as_ref().filter(|promise| promise.holds(view.now()));
            let upstream = primary.map(|promise| promise.to.clone().into());
            view.verdict(Reason::StartingUnled, vec![Action::Start(StartAs::Standby(upstream))])
        }
        Postgres::Running(running) => match &running.role {
            Role::Primary(_) => view.verdict(Reason::LeaseOver, vec![Action::Fence]),
            Role::Standby(standby) => return Continue((view, running, standby)),
        },
    })
}

/// Checks that this member is eligible. With `forced`, an operator has named it in a failover.
pub(super) fn fit(view: View<'_>, forced: bool) -> CheckResult<'_> {
    let view = logins::of_standby(view, false)?;
    let Some(reason) = why_ineligible(view.settings, view.memory, view.obs) else { return Continue(view) };
    // A primary with a full disk is better than none, because data cannot be deleted without one.
    let vacant = view.memory.candidate.vacant_since.map(|since| view.now().since(since));
    let long = vacant.is_some_and(|length| length >= Millis(view.timing().base_ttl().0 * 3));
    // Likewise failing logins, whose cause an operator may have to repair on a primary.
    // A member whose promotion fails, or that stays unreachable, then names a successor.
    let tolerable = matches!(
        reason,
        Reason::DiskFailing { disk: Disk::Full }
            | Reason::LoginsFail { .. }
            | Reason::PromotionBlocked { .. }
            | Reason::Unreachable { .. }
    );
    // Alone it would serve no client, and the former primary could not rewind from it to replace it.
    let is_futile = reason == Reason::Unreachable { why: Unreachable::FromBalancers }
        && matches!(&view.obs.dcs, Dcs::Seen(cluster) if cluster.members.iter().all(|(name, it)| name == view.me() || !it.is_up()));
    if tolerable && (long && !is_futile || forced) {
        return Continue(view);
    }
    // It is restarted at once; meanwhile an eligible member can take over.
    let short = matches!(reason, Reason::ReplayPaused { .. }) && view.can_start();
    Break(
        view.verdict(reason, if short { vec![Action::Stop { checkpoint: false, drain: Drain::Skip }] } else { vec![] }),
    )
}
