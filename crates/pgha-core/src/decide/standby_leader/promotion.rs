//! Makes a standby cluster the primary site, by the other site's token or on request. The leader's usual rules then promote PostgreSQL.

use std::collections::BTreeSet;

use super::handover::{leave, successors};
use crate::{
    decide::{
        action::{Action, Write},
        candidacy::{can_lead, why_ineligible},
        failover_slots::needs_start,
        memory::Memory,
        settings::Settings,
        site::record::other_site,
        view::{SETTLING, Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::{Cluster, Dcs, Observation, Postgres},
    types::lsn::{Lsn, Timeline},
    wire::{Initialize, Mode, SiteRecord},
};

/// The timeline IDs that a site may have used since it was last reached. Skipping them keeps the new timeline the highest.
const UNSEEN_TIMELINES: u32 = 8;

/// An upper bound for a checkpoint record, including a page header within it.
const CHECKPOINT_BYTES: u64 = 256;

/// Why the other site should not hand over to this standby leader.
pub fn promotion_obstacle(settings: &Settings, memory: &Memory, obs: &Observation) -> Option<String> {
    let ineligible = why_ineligible(settings, memory, obs).map(|reason| reason.to_string());
    ineligible
        .or_else(|| memory.held.then(|| "its cluster is paused".to_owned()))
        .or_else(|| obs.obstacles.start.clone())
        .or_else(|| {
            obs.postgres
                .standby()
                .filter(|it| it.paused || it.delayed)
                .map(|_| "its replay is paused or delayed".to_owned())
        })
        .or_else(|| {
            (obs.job.is_some() || obs.request.is_some())
                .then(|| "its PostgreSQL is being stopped or restarted".to_owned())
        })
        .or_else(|| {
            may_restart_in_cutover(settings, obs)
                .then(|| "its PostgreSQL is about to restart to release its synchronized slots".to_owned())
        })
}

/// A site's demotion defers that restart. A source stops unannounced, and a restarting standby would miss its last WAL.
fn may_restart_in_cutover(settings: &Settings, obs: &Observation) -> bool {
    let (Dcs::Seen(cluster), Some(standby)) = (&obs.dcs, obs.postgres.standby()) else { return false };
    settings.adoption.source_follows && standby.streaming && needs_start(settings, cluster, &standby.slots)
}

pub(super) fn decide(view: &mut View<'_>, cluster: &Cluster, version: i32) -> Option<Verdict> {
    let (site, obs) = (cluster.site.as_ref()?, view.obs);
    let (Postgres::Running(running), Some(standby), Initialize::Done(_)) =
        (&obs.postgres, obs.postgres.standby(), cluster.initialize)
    else {
        return None;
    };
    // An unfit standby leader hands over first.
    if !can_lead(view.settings, view.memory, obs)
        && !cluster.is_election_paused()
        && successors(view, cluster).next().is_some()
    {
        return None;
    }
    let promoting = |actions| Verdict { reason: Reason::PromotingSite, actions, wake: SETTLING };
    let promote = |generation, reserved| {
        Action::Write(Write::PromoteSite { version, record: site.changed(Mode::Primary, generation), reserved })
    };
    match site.mode {
        Mode::Standby => {
            let report = other_site(view, cluster).ok();
            let (token, generation) = if view.settings.paired {
                let theirs = report?
                    .record
                    .as_ref()
                    .filter(|it| it.generation >= site.generation && it.parity != site.parity)?;
                (theirs.token?, theirs.generation)
            } else {
                let token = site.awaited?;
                if cluster.history.timeline() > token.timeline
                    || standby.replayed.ahead_of(token.checkpoint) > CHECKPOINT_BYTES
                {
                    return Some(discard_token(site, token.checkpoint));
                }
                if report.is_some_and(|it| it.primary.is_some()) {
                    return None;
                }
                (token, site.generation)
            };
            if !token.is_reached(running.timeline, standby.replayed) {
                // After a restart it shows the timeline of its last restartpoint.
                let is_hidden = running.timeline < token.timeline && standby.replayed > token.checkpoint;
                return is_hidden.then(|| view.checkpoint(token.timeline)).flatten().map(|it| promoting(vec![it]));
            }
            Some(promoting(vec![
                Action::LeaveArchive,
                promote(site.parity.generation_after(generation), token.reserved),
            ]))
        }
        Mode::Promoting if standby.complete => {
            let reserved =
                Timeline(running.timeline.max(cluster.history.timeline()).0.saturating_add(UNSEEN_TIMELINES));
            let other = better_member(view, cluster, version, (running.timeline, standby.position()));
            Some(other.unwrap_or_else(|| promoting(vec![promote(site.generation, reserved)])))
        }
        _ => None,
    }
}

/// The source was started again without a withdrawal, so the token is not the end of its WAL.
fn discard_token(site: &SiteRecord, checkpoint: Lsn) -> Verdict {
    let why = format!("the source has written WAL after its shutdown checkpoint at {checkpoint}");
    let record = SiteRecord { awaited: None, why: Some(why), ..site.clone() };
    Verdict { reason: Reason::RecordingSite, actions: vec![Action::Write(Write::WriteSite { record })], wake: SETTLING }
}

/// A former primary or standby leader that has returned since the election can have more WAL.
fn better_member(view: &View<'_>, cluster: &Cluster, version: i32, mine: (Timeline, Lsn)) -> Option<Verdict> {
    let others: BTreeSet<_> = successors(view, cluster).cloned().collect();
    if others.is_empty() {
        return None;
    }
    let fresh = view.obs.peers.as_ref().filter(|it| {
        view.now().since(it.asked) < view.timing().base_ttl() && others.iter().all(|name| it.covers(name))
    });
    let Some(answers) = fresh else {
        return Some(Verdict {
            reason: Reason::PromotingSite,
            actions: vec![Action::AskPeers(others)],
            wake: SETTLING,
        });
    };
    let (name, _) =
        answers.positions.iter().find(|(name, it)| others.contains(*name) && (it.timeline, it.position) > mine)?;
    Some(leave(view, version, format!("{name} has more WAL")))
}
