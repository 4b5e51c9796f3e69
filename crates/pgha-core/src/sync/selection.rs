//! Selects the standbys that should be synchronous.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::fitness::Fitness;
use super::zones::is_confined;
use crate::observation::{Member, Primary, Sender};
use crate::types::name::{NodeName, StreamName, ZoneName};
use crate::wire::{ClusterSettings, SyncRecord, SynchronousMode};

/// What the primary has observed of its standbys over time.
#[derive(Debug, Clone, Default)]
pub struct StandbyHealth {
    /// These are connected but confirm nothing, or must make way for the candidate of a switchover.
    pub stalled: BTreeSet<NodeName>,
    /// The priorities and zones of these do not count; see [`LaggingStandbys`](super::LaggingStandbys).
    pub lagging: BTreeSet<NodeName>,
    /// These make way for fitter ones. They stay if there are none, because they still protect commits.
    pub unfit: BTreeMap<NodeName, Fitness>,
    /// The primary's zone: the standbys in it may fail together with the primary.
    pub zone: Option<ZoneName>,
}

/// A member's standby that streams.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standby<'a> {
    pub(super) stream: &'a StreamName,
    pub(super) sender: &'a Sender,
}

/// Only a synchronous standby can be promoted, so `failover_priority` counts here too.
pub(super) fn priority(member: &Member) -> (u32, u32) {
    (member.sync_priority, member.failover_priority)
}

/// The standbys that should be synchronous. The criteria, in order: it makes progress; it may be promoted; its fitness;
/// its priority; it is listed in `sync`; commits already wait for it and it hardly lags; it has the most WAL. Without the last
/// but one, two equal standbys would take turns.
///
/// With zones, the first place goes to the best standby in another zone, unless it loses on one of the first three criteria.
///
/// Lag is measured at the position that `synchronous_commit` waits for. Whether a standby has flushed a commit is a separate
/// question, which `sync` answers.
pub(super) fn select<'a>(
    settings: &ClusterSettings,
    record: &'a SyncRecord,
    primary: &'a Primary,
    members: &'a BTreeMap<NodeName, Member>,
    health: &StandbyHealth,
) -> BTreeMap<&'a NodeName, Standby<'a>> {
    // A member that is not up has no standby, whatever is connected under its name.
    let standby_of = |member: &'a Member| {
        let sender = member.sender_in(primary).filter(|_| member.is_up())?;
        Some(Standby { stream: member.stream.as_ref()?, sender })
    };
    let can_cascade = |it: &Member| it.is_running && !it.is_primary && !it.nostream;
    let cascades = |name: &NodeName| members.get(name).is_some_and(can_cascade);
    let position = |sender: &Sender| primary.commit_position(sender);
    let best = primary.senders.iter().filter(|it| it.streaming).map(position).max().unwrap_or_default();
    let eligible = members
        .iter()
        // A cascading standby streams from the primary only temporarily.
        .filter(|(_, member)| !member.nosync && !member.replicatefrom.as_ref().is_some_and(cascades))
        .filter_map(|(name, member)| Some((name, member, standby_of(member)?)));
    let lowest = eligible.clone().map(|(_, member, _)| priority(member)).min().unwrap_or_default();
    let fitness = |name: &NodeName| health.unfit.get(name).copied().unwrap_or_default();
    let listed = eligible.clone().filter(|(name, ..)| record.standbys.contains(*name));
    let least_fit = listed.map(|(name, ..)| fitness(name)).max().unwrap_or_default();
    let mut ranked: Vec<_> = eligible
        .map(|(name, member, standby)| {
            let position = position(standby.sender);
            let listed = record.standbys.contains(name);
            let is_near = best.ahead_of(position) <= settings.maximum_lag_on_failover;
            // Commits must not wait for a lagging standby just because it is fitter. After a shared fault, the listed one stays.
            let fitness = match fitness(name) {
                Fitness::Recovering if listed => Fitness::Fit,
                own if listed || is_near && own != Fitness::Recovering => own,
                own => own.max(least_fit),
            };
            // Each name in the setting is quoted.
            let waited_for = is_near && primary.sync_names.split('"').any(|part| part == standby.stream.as_str());
            // A listed standby keeps its place, as it would among equals. Otherwise each burst of WAL would swap two standbys.
            let priority = if health.lagging.contains(name) && !listed { lowest } else { priority(member) };
            // Any standby is better than a stalled one. If commits waited only for `nofailover` members, none could be promoted.
            let order =
                (health.stalled.contains(name), member.nofailover, fitness, Reverse(priority), !listed, !waited_for);
            ((order, Reverse(position), name), standby)
        })
        .collect();
    if let (Some(most), Some(best)) =
        (settings.maximum_lag_on_syncnode, ranked.iter().map(|(_, standby)| position(standby.sender)).max())
    {
        ranked.retain(|(_, standby)| best.ahead_of(position(standby.sender)) <= most);
    }
    ranked.sort_by_key(|(order, _)| *order);
    let zone = health.zone.as_ref();
    let is_outside = |name: &NodeName| members.get(name).is_some_and(|member| member.is_outside(zone));
    // Recent trouble delays the move to another zone, but is no reason to leave it.
    let is_steady = |name: &NodeName| {
        let is_relied_on = record.standbys.contains(name) && !is_confined(zone, record, members);
        is_relied_on || !(health.lagging.contains(name) || fitness(name) == Fitness::Recovering)
    };
    // Commits count for more than a logical slot, whose loss its consumer notices.
    let grade = |fitness: Fitness| fitness.max(Fitness::LacksSlots);
    let mut grades =
        ranked.iter().map(|&(((stalls, barred, fitness, ..), _, name), _)| ((stalls, barred, grade(fitness)), name));
    let best_grade = grades.clone().next().map(|(grade, _)| grade);
    let outside = grades.position(|(grade, name)| Some(grade) == best_grade && is_outside(name) && is_steady(name));
    if let Some(place) = outside {
        ranked[..=place].rotate_right(1);
        // Too few remain in the primary's zone to confirm a commit on their own, also in quorum mode.
        let mut inside = 0;
        ranked.retain(|&((_, _, name), _)| {
            inside += usize::from(!is_outside(name));
            is_outside(name) || inside < settings.synchronous_node_count
        });
    }
    // If too few make progress, commits wait only for those, as they do when a standby is lost.
    let progressing = ranked.iter().filter(|(((stalls, ..), ..), _)| !stalls).count();
    if (1..settings.synchronous_node_count).contains(&progressing) {
        ranked.truncate(progressing);
    }
    let count =
        if settings.synchronous_mode == SynchronousMode::Quorum { usize::MAX } else { settings.synchronous_node_count };
    let selected: BTreeMap<&NodeName, Standby<'a>> =
        ranked.into_iter().take(count).map(|((_, _, name), standby)| (name, standby)).collect();
    if selected.is_empty() || selected.keys().any(|name| record.standbys.contains(*name)) {
        return selected;
    }
    // The previous standbys stay until the new ones are listed, so there is always a failover candidate.
    let previous = record.standbys.iter().filter_map(|name| Some((name, standby_of(members.get(name)?)?)));
    selected.into_iter().chain(previous).collect()
}
