//! What keeps a leadership alive, and what gives it back.

use crate::decide::action::{Action, Write};
use crate::decide::view::{Verdict, View};
use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, Postgres, Role, Watchdog};
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;

/// The next renewal, if it is due.
pub(in crate::decide) fn renewal(view: &View<'_>) -> Vec<Action> {
    let Dcs::Seen(cluster) = &view.obs.dcs else {
        return Vec::new();
    };
    let mine = cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session && leader.name == *view.me());
    match cluster.epoch.version {
        Some(version) if mine && until_renewal(view) == Millis(0) => {
            let settings = cluster.settings();
            let known = cluster.members.keys().map(NodeName::slot).chain(cluster.status.retain_slots.iter().cloned());
            // Until a slot is gone it is on record, so that whoever leads next knows whose it was.
            let exists = |slot: &SlotName| match &view.obs.postgres {
                Postgres::Running(running) => {
                    matches!(&running.role, Role::Primary(it) if it.slots.physical.contains_key(slot))
                }
                _ => true,
            };
            // The others have clocks of their own, and drop theirs by the record too.
            let forgotten = |slot: &SlotName| view.is_away_for(slot, Millis(settings.member_slots_ttl.0 * 2));
            let retain = known.filter(|slot| !forgotten(slot) || exists(slot)).collect();
            vec![Action::Write(Write::Renew { version, retain })]
        }
        _ => Vec::new(),
    }
}

/// When to look again for the sake of the lease: where a renewal is due it has just been ordered, or there is nothing to renew.
pub(in crate::decide) fn next_wakeup(view: &View<'_>) -> Millis {
    match until_renewal(view) {
        Millis(0) => view.timing().heartbeat,
        left => left,
    }
}

/// Time until the next renewal is due.
fn until_renewal(view: &View<'_>) -> Millis {
    view.obs.lease.map_or(Millis(0), |lease| (lease.sent + view.timing().heartbeat).since(view.now()))
}

/// Gives the leadership back, with a Postgres that accepts no writes: one that might is killed first.
pub(in crate::decide) fn leaving(view: &View<'_>, version: i32) -> Vec<Action> {
    let mut actions = killing_and_leaving(version).to_vec();
    if !view.obs.may_accept_writes() {
        actions.remove(0);
    }
    actions
}

/// The same as a verdict.
pub(super) fn leave(view: View<'_>, version: i32, reason: Reason) -> Verdict {
    let actions = leaving(&view, version);
    view.verdict(reason, actions)
}

/// The watchdog has nothing to guard then, whatever becomes of the write. The lease goes before that: an agent that starts
/// anew must not find one that another member may have followed.
pub(in crate::decide) fn killing_and_leaving(version: i32) -> [Action; 4] {
    [Action::Fence, Action::DisarmWatchdog, Action::ForgetLease, Action::Write(Write::ReleaseLeadership { version })]
}

/// Before Postgres may accept writes, and wherever it does.
pub(in crate::decide) fn arming(view: &View<'_>) -> Option<Action> {
    (view.obs.watchdog == Watchdog::Ready).then_some(Action::ArmWatchdog)
}
