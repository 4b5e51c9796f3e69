//! The primary's part of a site switchover. Until the token is recorded, any failure cancels it (docs/internals/safety.md, T2).

use super::{catch_up::megabytes, lease::leaving};
use crate::{
    decide::{
        action::{Action, Write},
        drain,
        site::record::other_site,
        slot_copies,
        view::{SETTLING, Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::{Cluster, Control, ControlState, Outcome, Primary},
    types::{lsn::Timeline, time::Millis},
    wire::{
        Mode, SiteRecord, Token,
        rest::{StandbyLeader, drain_refusal},
        site,
    },
};

/// How long the other site may take to catch up while the primary serves.
const CATCH_UP: Millis = Millis::from_secs(30);
/// How long it may take to replay the shutdown checkpoint while clients wait.
const LAST_REPLAY: Millis = Millis::from_secs(10);

/// Stops the primary or cancels the request. `None` without a request, and while the other site catches up.
pub(super) fn requested(
    view: &mut View<'_>,
    cluster: &Cluster,
    timeline: Timeline,
    primary: &Primary,
) -> Option<Verdict> {
    let (record, since) = (cluster.site.as_ref()?, view.memory.site.demotion.as_ref()?.since);
    if let Some(why) = obstacle(view, cluster, record) {
        return Some(cancel(record, why));
    }
    match ready_successor(view, cluster, record, timeline, primary) {
        Ok(successor) => {
            view.memory.site.demotion.as_mut()?.to = Some(successor.name.clone());
            let stop = Action::Stop { checkpoint: true, drain: drain::mode(view, record.force) };
            Some(Verdict {
                reason: Reason::DemotingSite { to: successor.name.clone() },
                actions: vec![stop],
                wake: view.timing().heartbeat,
            })
        }
        Err(why) => (view.now().since(since) >= CATCH_UP).then(|| cancel(record, why)),
    }
}

/// Issues the token once the other site has all WAL, or else cancels and runs `start`.
pub(super) fn after_stop(
    view: &View<'_>,
    cluster: &Cluster,
    version: i32,
    control: &Control,
    start: impl Iterator<Item = Action>,
) -> Option<Verdict> {
    let (record, demotion) = (cluster.site.as_ref()?, view.memory.site.demotion.as_ref()?);
    let (to, stopped) = (demotion.to.clone()?, demotion.stopped_at?);
    if control.state != ControlState::ShutDown {
        return None;
    }
    let reserved = cluster.history.reserved.max(view.memory.reserved).unwrap_or(control.timeline);
    let token = Token { timeline: control.timeline, checkpoint: control.checkpoint, reserved };
    let why = match successor(view, cluster) {
        Ok(it) if token.is_reached(it.timeline, it.replayed) => {
            let record = SiteRecord { token: Some(token), ..record.changed(Mode::Standby, record.generation) };
            let mut actions = leaving(view, version);
            actions.pop();
            actions.push(Action::Write(Write::DemoteSite { version, record }));
            return Some(Verdict { reason: Reason::DemotingSite { to }, actions, wake: SETTLING });
        }
        Ok(it) => format!("{} has not replayed the shutdown checkpoint within {LAST_REPLAY}", it.name),
        Err(why) => why,
    };
    if view.now().since(stopped) < LAST_REPLAY {
        return Some(Verdict { reason: Reason::DemotingSite { to }, actions: vec![], wake: SETTLING });
    }
    let mut verdict = cancel(record, why);
    verdict.actions.extend(start);
    Some(verdict)
}

fn cancel(record: &SiteRecord, why: String) -> Verdict {
    let record = SiteRecord { why: Some(why.clone()), ..record.changed(Mode::Primary, record.generation) };
    Verdict {
        reason: Reason::DemotionCanceled { why },
        actions: vec![Action::Write(Write::WriteSite { record })],
        wake: SETTLING,
    }
}

/// What waiting would not change.
fn obstacle(view: &View<'_>, cluster: &Cluster, record: &SiteRecord) -> Option<String> {
    let me = view.me();
    match &view.memory.site.demotion.as_ref()?.stop {
        _ if record.epoch != Some(cluster.epoch.epoch) => {
            Some("the primary has changed, or its agent has restarted".to_owned())
        }
        Some(Outcome::Canceled(why)) => Some(drain_refusal(why)),
        Some(Outcome::Failed(failure)) => Some(format!("PostgreSQL on {me} could not be stopped: {}", failure.why)),
        Some(Outcome::Done) => Some(format!("PostgreSQL on {me} had to be started again")),
        None if cluster.settings().pause => Some("the primary site is paused".to_owned()),
        None if cluster.restore.as_ref().is_some_and(|it| !it.phase.is_over()) => {
            Some("a restore is in progress".to_owned())
        }
        None => view
            .obs
            .obstacles
            .start
            .as_ref()
            .filter(|_| !record.force)
            .map(|why| format!("{me} could not start PostgreSQL again: {why}")),
    }
}

/// The other site's standby leader, if a token would promote it.
fn successor<'a>(view: &View<'a>, cluster: &Cluster) -> Result<&'a StandbyLeader, String> {
    let report = other_site(view, cluster)?;
    let accepts_token = report.record.as_ref().zip(cluster.site.as_ref()).is_some_and(|(theirs, ours)| {
        theirs.mode == Mode::Standby && theirs.generation <= ours.generation && theirs.parity != ours.parity
    });
    let is_source = view.settings.adoption.source_follows;
    match &report.standby_leader {
        _ if is_source && report.primary.is_some() => Err("a server of the source is a primary".to_owned()),
        None if is_source => Err(format!("no server of the source is a standby on the slot {}", site::slot())),
        _ if !accepts_token && !is_source => Err("the other site does not follow this one".to_owned()),
        None => Err("the other site has no running standby leader".to_owned()),
        Some(StandbyLeader { name, obstacle: Some(why), .. }) => Err(format!("{name} cannot be promoted: {why}")),
        Some(StandbyLeader { name, is_cut_off: true, .. }) => {
            Err(format!("{name} cannot reach the agents of this site"))
        }
        Some(leader) => Ok(leader),
    }
}

fn ready_successor<'a>(
    view: &View<'a>,
    cluster: &Cluster,
    record: &SiteRecord,
    timeline: Timeline,
    primary: &Primary,
) -> Result<&'a StandbyLeader, String> {
    let leader = successor(view, cluster)?;
    let (name, stream) = (&leader.name, site::stream_name(&leader.name));
    let sender = primary.senders.iter().find(|it| it.streaming && it.name == stream && leader.timeline == timeline);
    let sender = sender.ok_or_else(|| format!("{name} is not streaming from {}", view.me()))?;
    let lag = primary.flushed.ahead_of(sender.replayed.max(leader.replayed));
    if lag > view.settings.handover_lag_bytes {
        return Err(format!("{name} has a replay lag of {} MB", megabytes(lag)));
    }
    match slot_copies::needed(cluster, primary).find(|slot| !leader.logical_slots.contains(*slot)) {
        // The installer copies the slots to a source without agents.
        Some(slot) if !record.force && !view.settings.adoption.source_follows => Err(format!(
            "{name} has no copy of the logical slot {slot}; try again when it has copied it, or give it up with `--force`"
        )),
        _ => Ok(leader),
    }
}
