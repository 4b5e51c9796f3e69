//! Renews the leader's lease, and releases the leader lock.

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
            // A slot stays listed until it is dropped, so that the next leader knows that it was a member's.
            let exists = |slot: &SlotName| match &view.obs.postgres {
                Postgres::Running(running) => match &running.role {
                    Role::Primary(it) => it.slots.physical.contains_key(slot),
                    Role::Standby(it) => cluster.mode().is_standby() && it.slots.physical.contains_key(slot),
                },
                _ => true,
            };
            // The standbys drop their slots by this list too, and by their own clocks.
            let forgotten = |slot: &SlotName| view.is_away_for(slot, Millis(settings.member_slots_ttl.0 * 2));
            let retain = known.filter(|slot| !forgotten(slot) || exists(slot)).collect();
            vec![Action::Write(Write::Renew { version, retain })]
        }
        _ => Vec::new(),
    }
}

/// The time until the lease needs the next loop iteration. A renewal that is due has just been ordered, or there is no
/// lease.
pub(in crate::decide) fn next_wakeup(view: &View<'_>) -> Millis {
    match until_renewal(view) {
        Millis(0) => view.timing().heartbeat,
        left => left,
    }
}

/// Time until the next renewal is due.
fn until_renewal(view: &View<'_>) -> Millis {
    // A standby leader's renewals keep its lock, and give it no lease.
    let is_standby = matches!(&view.obs.dcs, Dcs::Seen(cluster) if cluster.mode().is_standby());
    let last = if is_standby { view.memory.leading.renewal_ordered } else { view.obs.lease.map(|lease| lease.sent) };
    last.map_or(Millis(0), |last| (last + view.timing().heartbeat).since(view.now()))
}

/// Releases the leader lock. A Postgres that might accept writes is killed first.
pub(in crate::decide) fn leaving(view: &View<'_>, version: i32) -> Vec<Action> {
    let mut actions = killing_and_leaving(version).to_vec();
    if !view.obs.may_accept_writes() {
        actions.remove(0);
    }
    actions
}

/// A verdict that releases the leader lock.
pub(super) fn leave(view: View<'_>, version: i32, reason: Reason) -> Verdict {
    let actions = leaving(&view, version);
    view.verdict(reason, actions)
}

/// After the kill the watchdog is not needed, whether or not the release succeeds. The lease is removed before the
/// release: a restarted agent must not find a lease after another member may have taken over.
pub(in crate::decide) fn killing_and_leaving(version: i32) -> [Action; 4] {
    [Action::Fence, Action::DisarmWatchdog, Action::ForgetLease, Action::Write(Write::ReleaseLeadership { version })]
}

/// Arms the watchdog. This must happen before Postgres accepts writes.
pub(in crate::decide) fn arming(view: &View<'_>) -> Option<Action> {
    (view.obs.watchdog == Watchdog::Ready).then_some(Action::ArmWatchdog)
}
