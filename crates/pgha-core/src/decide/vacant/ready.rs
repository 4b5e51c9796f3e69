//! Whether this member, and its Postgres, are ready to lead.

use std::ops::ControlFlow::{self, Break, Continue};

use super::super::candidacy::barred;
use super::super::logins;
use super::super::memory::Backoff;
use super::super::view::{Verdict, View};
use crate::decide::action::{Action, StartAs};
use crate::diagnostics::reason::Reason;
use crate::observation::{Disk, JobKind, Postgres, Role, Running, Standby};
use crate::types::time::Millis;

/// A question: either its answer decides, or the view is passed on.
pub(super) type Passed<'v> = ControlFlow<Verdict, View<'v>>;

/// Only a standby that runs can lead. What does not run is started, to be read.
pub(super) fn standby(view: View<'_>) -> ControlFlow<Verdict, (View<'_>, &Running, &Standby)> {
    let obs = view.obs;
    Break(match &obs.postgres {
        Postgres::NoData | Postgres::Unusable(_) => view.say(Reason::WaitingForCluster, vec![]),
        Postgres::Starting { .. } => view.say(Reason::Starting, vec![]),
        Postgres::Unresponsive { failure, .. } => {
            view.say(Reason::PostgresUnresponsive { why: failure.why.clone() }, vec![])
        }
        Postgres::Refusing { refusal, .. } => view.say(Reason::PostgresRefuses { refusal: refusal.clone() }, vec![]),
        Postgres::Stopped(_) if obs.data_dir_history.rewind_unfinished => view.say(Reason::WaitingForCluster, vec![]),
        Postgres::Stopped(_) => {
            if let Some(reason) = view.backing_off(JobKind::Start).map(Backoff::reason) {
                return Break(view.say(reason, vec![]));
            }
            // A primary that lives on promises is still one.
            let primary = view.obs.promise.as_ref().filter(|promise| promise.holds(view.now()));
            let upstream = primary.map(|promise| promise.to.clone());
            view.say(Reason::StartingUnled, vec![Action::Start(StartAs::Standby(upstream))])
        }
        Postgres::Running(running) => match &running.role {
            Role::Primary(_) => view.say(Reason::LeaseOver, vec![Action::Fence]),
            Role::Standby(standby) => return Continue((view, running, standby)),
        },
    })
}

/// Whether nothing about this member itself keeps it from leading. `forced`: an operator wants it, whatever it has.
pub(super) fn fit(view: View<'_>, forced: bool) -> Passed<'_> {
    let view = logins::of_standby(view, false)?;
    let Some(reason) = barred(view.settings, view.memory, view.obs) else { return Continue(view) };
    // A full disk is better than no primary at all: nothing can be deleted without one.
    let vacant = view.memory.candidate.vacant_since.map(|since| view.now().since(since));
    let long = vacant.is_some_and(|length| length >= Millis(view.timing().ttl.0 * 3));
    // Likewise failing logins, whose cause an operator may have to repair on a primary.
    let tolerable = matches!(reason, Reason::DiskFailing { disk: Disk::Full } | Reason::LoginsFail { .. });
    if tolerable && (long || forced) {
        return Continue(view);
    }
    // It is started again at once: others that can lead do so meanwhile.
    let short = matches!(reason, Reason::ReplayPaused { .. });
    Break(view.say(reason, if short { vec![Action::Stop { checkpoint: false }] } else { vec![] }))
}
