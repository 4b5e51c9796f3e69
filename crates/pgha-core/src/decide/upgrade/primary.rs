//! The old primary stops, runs `pg_upgrade`, and records the new identity once the standbys are ready.

use std::ops::ControlFlow::{self, Break, Continue};

use super::pending::{Pending, conversion_failure, update};
use crate::decide::action::{Action, Write};
use crate::decide::candidacy::why_unfit;
use crate::decide::view::{Verdict, View};
use crate::decide::{drain, leader};
use crate::observation::{ControlState, JobKind, Outcome, Postgres, UpgradeStage};
use crate::types::name::NodeName;
use crate::types::time::Millis;
use crate::wire::rest::drain_refusal;
use crate::wire::{FinalCheckpoint, UpgradePhase, UpgradeRecord};

/// How long the standbys may take to catch up while the primary serves.
const CATCH_UP: Millis = Millis::from_secs(30);

pub(super) fn decide<'a>(view: View<'a>, upgrade: Pending<'_>, version: i32) -> ControlFlow<Verdict, View<'a>> {
    let record = upgrade.record;
    let step = match (conversion_failure(&view, upgrade), record.phase) {
        (Some(why), _) => Err(format!("{}: {why}", view.me())),
        (None, UpgradePhase::Requested) => match unready(&view, upgrade) {
            Some(_) if upgrade.elapsed < CATCH_UP => return Continue(view),
            Some(why) => Err(why),
            None => {
                let epoch = Some(upgrade.cluster.epoch.epoch);
                view.memory.upgrade.stopped_in = epoch;
                let stop = Action::StopForUpgrade { drain: drain::mode(&view, record.plan.force) };
                Ok(vec![update(UpgradeRecord { epoch, ..record.in_phase(UpgradePhase::Stopping) }), stop])
            }
        },
        (None, UpgradePhase::Linking) => commit(&view, upgrade, version),
        (None, _) if upgrade.stage == Some(UpgradeStage::Converted) => {
            Ok(vec![update(record.in_phase(UpgradePhase::Linking))])
        }
        (None, _) => convert(&view, record),
    };
    Break(match step {
        Ok(actions) => upgrade.step(view, actions),
        Err(why) => upgrade.cancel(view, why),
    })
}

fn unready(view: &View<'_>, Pending { cluster, record, .. }: Pending<'_>) -> Option<String> {
    let Some(primary) = view.obs.postgres.primary().filter(|_| view.lease().is_some()) else {
        return Some(format!("{} is not running as the primary", view.me()));
    };
    if let Some(why) = &view.obs.obstacles.start {
        return Some(format!("PostgreSQL on {} could not be started again: {why}", view.me()));
    }
    if let Some(why) = why_unfit(view.settings, view.memory, view.obs) {
        return Some(format!("{} could not take the leader lock again: {why}", view.me()));
    }
    if let Some(reserve) =
        record.plan.reserve.as_ref().filter(|it| cluster.members.get(*it).is_some_and(|it| !it.can_lead))
    {
        return Some(format!("the reserve standby {reserve} could not be promoted"));
    }
    if view.obs.request.is_some() || cluster.request(view.obs.wall_clock).is_some() || cluster.settings().pause {
        return Some("a restart, a switchover or a pause was requested".to_owned());
    }
    let is_caught_up = |name: &NodeName| {
        cluster.members.get(name).is_some_and(|member| match member.sender_in(primary) {
            Some(sender) => primary.flushed.ahead_of(sender.replayed) <= view.settings.handover_lag_bytes,
            None => member.replicatefrom.is_some() && member.is_running && !member.replay_behind,
        })
    };
    let behind = record.plan.standbys.iter().chain(&record.plan.reserve).find(|name| !is_caught_up(name))?;
    Some(format!("{behind} is not streaming, or has not caught up within {CATCH_UP}"))
}

/// The checkpoint is recorded first, because `pg_upgrade` starts the old server again.
fn convert(view: &View<'_>, record: &UpgradeRecord) -> Result<Vec<Action>, String> {
    if let Some(Outcome::Canceled(why)) = view.obs.ended.as_ref().map(|it| &it.outcome) {
        return Err(drain_refusal(why));
    }
    if let Some(failed) = view.memory.backoff.as_ref().filter(|it| it.kind == JobKind::Stop) {
        return Err(format!("{}: {}", view.me(), failed.failure.why));
    }
    let checkpoint = match &view.obs.postgres {
        Postgres::Stopped(it) if it.state == ControlState::ShutDown && !it.standby_signal => {
            FinalCheckpoint { timeline: it.timeline, lsn: it.checkpoint }
        }
        _ => return Err(format!("PostgreSQL on {} has not shut down cleanly", view.me())),
    };
    if view.memory.upgrade.stopped_in != record.epoch || record.checkpoint.is_some_and(|it| it != checkpoint) {
        return Err(format!("PostgreSQL on {} was started again", view.me()));
    }
    let next = UpgradeRecord { checkpoint: Some(checkpoint), ..record.in_phase(UpgradePhase::Converting) };
    Ok((next != *record).then(|| update(next)).into_iter().chain([Action::Convert(checkpoint)]).collect())
}

/// The new version starts only with the way back and with a standby, if the plan has them.
fn commit(view: &View<'_>, upgrade: Pending<'_>, version: i32) -> Result<Vec<Action>, String> {
    let Pending { cluster, record, elapsed, stage } = upgrade;
    let plan = &record.plan;
    if stage != Some(UpgradeStage::Converted) {
        return Err(format!("{} has lost the result of pg_upgrade", view.me()));
    }
    let failure = |name: &NodeName| {
        let why = record.failed.get(name).cloned();
        let why = why.or_else(|| (!cluster.members.contains_key(name)).then(|| "it is absent".to_owned()));
        let is_late = elapsed >= plan.time_limit && !record.ready.contains(name);
        why.or_else(|| is_late.then(|| format!("not ready within {}", plan.time_limit)))
            .map(|it| format!("{name}: {it}"))
    };
    if let Some(why) = plan.reserve.as_ref().and_then(failure) {
        return Err(format!("the reserve standby is unusable ({why})"));
    }
    let failures: Vec<_> = plan.standbys.iter().filter_map(failure).collect();
    if !failures.is_empty() && failures.len() == plan.standbys.len() {
        return Err(format!("no standby could be upgraded ({})", failures.join("; ")));
    }
    if plan.standbys.iter().chain(&plan.reserve).any(|name| !record.ready.contains(name) && failure(name).is_none()) {
        return Ok(vec![]);
    }
    let mut actions = leader::leaving(view, version);
    actions.pop();
    actions.push(Action::Write(Write::CommitUpgrade { version }));
    Ok(actions)
}
