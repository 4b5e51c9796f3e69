//! While the primary runs `pg_upgrade`, a standby stops at its shutdown checkpoint and then links its own files.

use super::pending::{Pending, conversion_failure, update};
use crate::decide::action::Action;
use crate::decide::drain;
use crate::decide::view::{Verdict, View};
use crate::observation::{JobKind, Postgres, UpgradeStage};
use crate::types::time::Millis;
use crate::wire::UpgradePhase;

/// How long clients wait for a standby's replay after `pg_upgrade` has finished.
const LAST_REPLAY: Millis = Millis::from_secs(10);

pub(super) fn decide(view: View<'_>, upgrade: Pending<'_>) -> Verdict {
    let action = next(&view, upgrade);
    upgrade.step(view, action.into_iter().collect())
}

fn next(view: &View<'_>, upgrade: Pending<'_>) -> Option<Action> {
    let (me, record, postgres) = (view.me(), upgrade.record, &view.obs.postgres);
    let is_reserve = record.plan.reserve.as_ref() == Some(me);
    if !is_reserve && !record.plan.standbys.contains(me) || record.ready.contains(me) || record.failed.contains_key(me)
    {
        return None;
    }
    let (is_linking, is_reached) = (record.phase == UpgradePhase::Linking, upgrade.is_reached(postgres));
    let mut next = record.clone();
    if let Some(why) = conversion_failure(view, upgrade) {
        next.failed.insert(me.clone(), why);
    } else if is_reserve && is_reached || upgrade.stage == Some(UpgradeStage::Converted) {
        next.ready.insert(me.clone());
    } else if is_reached && postgres.is_up() {
        return view.backing_off(JobKind::Stop).is_none().then(|| drain::best_effort_stop(view, false));
    } else if is_reached {
        return record.checkpoint.filter(|_| is_linking).map(|end| Action::Link(record.plan.primary.clone(), end));
    } else if matches!(postgres, Postgres::Stopped(_)) || is_linking && upgrade.elapsed >= LAST_REPLAY {
        next.failed.insert(me.clone(), "it is not at the primary's shutdown checkpoint".to_owned());
    }
    (next != *record).then(|| update(next))
}
