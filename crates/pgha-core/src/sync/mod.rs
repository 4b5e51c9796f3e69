//! Synchronous standbys: at most one step towards the set that should be.
//!
//! The promise: whoever may take over by the `sync` znode holds every commit that was ever acknowledged. The znode names
//! standbys `V` and a quorum `q`: one of them may take over once it has found `q` others that are not ahead of it.
//! Postgres waits for `n` of a set `S`. A commit that was acknowledged is on `n` of them, so at most `|V ∪ S| − n` of `V`
//! lack it; as long as that is not more than `q`, a candidate and its `q` voters cannot all lack it. Where commits wait
//! for all of a few named standbys, `n` is `|S|` and `q` is 0: each that is recorded has everything.
//!
//! `S` is made of names under which the standbys of members stream ([`StreamName`]), because Postgres counts every connection
//! that bears a listed name. Each belongs to one member, and no other server has it; a member that starts its Postgres anew
//! gets another one. So `|V ∪ S|` counts members.
//!
//! In strict mode somebody can always take over: the last standby on record stays there until another has everything, and
//! commits wait for both until then.
//!
//! So the record and the setting change in turns, such that each fits the other before and after; and a record that says
//! more than the last one did is written only once Postgres waits, everywhere, and what was committed before has
//! arrived. (The bound is that of Patroni's `quorum.py`, without counting the leader on both sides.)

pub(crate) mod form;
mod names;
#[cfg(test)]
mod tests;
mod voters;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use form::Form;
pub use names::{StandbyNames, waits_in_vain};
use names::{count, spell};
use voters::{Voters, owners};

use crate::observation::{Member, Primary, Sender};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, StreamName};
use crate::wire::{ClusterSettings, SyncRecord, SynchronousMode};

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Record and Postgres agree, and no better set is known.
    Settled,
    /// Claim the document for a new primary, or clear it.
    Claim(SyncRecord),
    /// Write the document.
    Record(SyncRecord),
    /// Change `synchronous_standby_names`.
    SetNames(StandbyNames),
    /// Postgres has not taken the setting everywhere yet.
    WaitApplied,
    /// Standbys have not yet everything that was committed before they became synchronous.
    WaitCaughtUp,
}

/// What must be remembered between steps: how far the setting that Postgres has is known to have come.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncBarrier {
    /// Ordered while every process had the setting before it: then what they show of themselves tells whether they have
    /// this one.
    ordered: Option<String>,
    /// Seen to be applied everywhere.
    applied: Option<String>,
    /// What was committed before that, at most; read after it was seen applied.
    lsn: Option<Lsn>,
    /// The connections through which standbys have confirmed what was committed since: who has another by now may have come
    /// back with less.
    through: BTreeMap<NodeName, u64>,
}

/// Decides one step for the primary `me`. The `stalled` are connected, and do not confirm what there is.
pub fn step(
    me: &NodeName,
    settings: &ClusterSettings,
    record: &SyncRecord,
    primary: &Primary,
    members: &BTreeMap<NodeName, Member>,
    stalled: &BTreeSet<NodeName>,
    barrier: SyncBarrier,
) -> (Step, SyncBarrier) {
    let with = |leader: Option<&NodeName>, voters: Voters| SyncRecord {
        leader: leader.cloned(),
        standbys: voters.standbys,
        quorum: voters.quorum,
    };
    if !settings.is_synchronous() {
        let step = if record.leader.is_some() || !record.standbys.is_empty() {
            Step::Claim(with(None, Voters::default()))
        } else if primary.sync_names.is_empty() {
            Step::Settled
        } else {
            Step::SetNames(StandbyNames::Nothing)
        };
        return (step, SyncBarrier::default());
    }
    if record.leader.as_ref() != Some(me) {
        return (Step::Claim(with(Some(me), Voters::default())), SyncBarrier::default());
    }

    let wanted = wanted(settings, record, primary, members, stalled);
    if is_settled(settings, record, primary, &wanted) {
        return (Step::Settled, barrier);
    }
    let streams: BTreeSet<StreamName> = wanted.values().map(|sender| sender.stream.clone()).collect();
    let connections: BTreeMap<NodeName, &Sender> =
        wanted.iter().map(|(name, standby)| ((*name).clone(), standby.sender)).collect();
    let shown = StandbyNames::parse(&primary.sync_names);
    let known = Voters::new(record.standbys.clone(), record.quorum);
    let recorded = |voters: Voters| Step::Record(with(Some(me), voters));
    if !known.fit(&shown) {
        // Somebody else changed the setting: Postgres does not wait for these, or for enough of them.
        return (recorded(known.between(&shown, &shown, &known.standbys)), SyncBarrier::default());
    }
    if streams.is_empty() && settings.synchronous_mode_strict && !known.standbys.is_empty() {
        // Nothing is acknowledged without them: they go on having everything, and may take over.
        return (Step::Settled, barrier);
    }
    let change = |names: StandbyNames| {
        let ordered = shown.applied(primary).then(|| names.render());
        (Step::SetNames(names), SyncBarrier { ordered, ..SyncBarrier::default() })
    };
    let (streams, target) = known.route(settings, &shown, streams);
    let wanted = owners(&streams);
    if shown != target {
        if known.fit(&target) {
            return change(target);
        }
        return (recorded(known.between(&shown, &target, &wanted)), barrier);
    }
    let goal = Voters::new(wanted.clone(), Voters::least(&wanted, &target));
    if record.standbys == goal.standbys && record.quorum == goal.quorum {
        let turn = matches!(shown, StandbyNames::Of(Form::First, ..));
        return if turn { change(shown.turned()) } else { (Step::Settled, barrier) };
    }
    if goal.standbys.is_subset(&known.standbys) && goal.quorum >= known.quorum {
        return (recorded(goal), barrier);
    }
    if !shown.applied(primary) {
        return (Step::WaitApplied, barrier);
    }
    let value = Some(primary.sync_names.clone());
    if barrier.applied != value {
        if barrier.ordered != value {
            // They show what they would show if they had an older one.
            return change(shown.turned());
        }
        return (Step::WaitApplied, SyncBarrier { applied: value, ..barrier });
    }
    // The position is read after the setting was seen applied: an acknowledged commit that did not wait is below it. One that
    // did wait may be above, and counts on those that confirmed it: they are not on record yet, so nothing keeps them from
    // copying an older state of the data, or from having lost their disk, before they are.
    let through: BTreeMap<NodeName, u64> =
        connections.iter().map(|(name, sender)| (name.clone(), sender.connected)).collect();
    let least = barrier.lsn.filter(|_| barrier.through == through).unwrap_or(primary.flushed);
    let barrier = SyncBarrier { lsn: Some(least), through, ..barrier };
    let has_everything = |name: &&NodeName| {
        let has_it = || connections.get(*name).is_some_and(|sender| sender.flushed >= least);
        (known.quorum == 0 && known.standbys.contains(*name)) || has_it()
    };
    let caught_up: BTreeSet<NodeName> = wanted.iter().filter(has_everything).cloned().collect();
    // Of the goal's voters no more than its quorum may lack anything.
    let next = if caught_up.len() + goal.quorum >= wanted.len() { goal } else { Voters::new(caught_up, goal.quorum) };
    if next == known || next.standbys.is_empty() {
        return (Step::WaitCaughtUp, barrier);
    }
    (recorded(next), barrier)
}

/// Whether record and setting are what they should be, in the form in which they come to rest: so it is nearly always, and it
/// is soon found out.
fn is_settled(
    settings: &ClusterSettings,
    record: &SyncRecord,
    primary: &Primary,
    wanted: &BTreeMap<&NodeName, Standby<'_>>,
) -> bool {
    if wanted.is_empty() || !wanted.keys().copied().eq(&record.standbys) {
        return false;
    }
    let count = count(settings, wanted.len());
    let streams = || wanted.values().map(|standby| standby.stream);
    record.quorum + count == wanted.len() && primary.sync_names == spell(Form::Any, count, streams())
}

/// A member's standby that streams.
#[derive(Debug, Clone, Copy)]
struct Standby<'a> {
    stream: &'a StreamName,
    sender: &'a Sender,
}

/// The standbys that should be synchronous: those that get on come first, then those that may lead, by priority, then those that are
/// on record and those that Postgres waits for already, if they are about as far, and last those with most WAL. (Of two such
/// standbys now the one is ahead and now the other.) The position that commits wait for (`synchronous_commit`) says how far a
/// standby is here. Whether it has a commit on its disk is another question, and the record answers that one.
fn wanted<'a>(
    settings: &ClusterSettings,
    record: &'a SyncRecord,
    primary: &'a Primary,
    members: &'a BTreeMap<NodeName, Member>,
    stalled: &BTreeSet<NodeName>,
) -> BTreeMap<&'a NodeName, Standby<'a>> {
    // A member that does not run has no standby, whatever is connected under its name.
    let standby_of = |member: &'a Member| {
        let sender = member.sender_in(primary).filter(|_| member.is_running)?;
        Some(Standby { stream: member.stream.as_ref()?, sender })
    };
    let hands_on = |it: &Member| it.is_running && !it.is_primary && !it.nostream;
    let relays = |name: &NodeName| members.get(name).is_some_and(hands_on);
    let position = |sender: &Sender| primary.commit_position(sender);
    let best = primary.senders.iter().filter(|it| it.streaming).map(position).max().unwrap_or_default();
    let mut fit: Vec<_> = members
        .iter()
        // A standby that is to stream from another is here only for a while.
        .filter(|(_, member)| !member.nosync && !member.replicatefrom.as_ref().is_some_and(relays))
        .filter_map(|(name, member)| {
            let standby = standby_of(member)?;
            let position = position(standby.sender);
            let recorded = record.standbys.contains(name);
            // Each is written in quotation marks.
            let waited_for = best.ahead_of(position) <= settings.maximum_lag_on_failover
                && primary.sync_names.split('"').any(|part| part == standby.stream.as_str());
            // Commits wait in vain for those that stall: anybody else is better, for as long as there is one.
            // Where they wait for those alone that never lead, nobody could take over.
            // Only a synchronous standby can be promoted, so `failover_priority` has to count here.
            let priority = Reverse((member.sync_priority, member.failover_priority));
            let order = (stalled.contains(name), member.nofailover, priority, !recorded, !waited_for);
            Some(((order, Reverse(position), name), standby))
        })
        .collect();
    if let (Some(most), Some(best)) =
        (settings.maximum_lag_on_syncnode, fit.iter().map(|(_, standby)| position(standby.sender)).max())
    {
        fit.retain(|(_, standby)| best.ahead_of(position(standby.sender)) <= most);
    }
    fit.sort_by_key(|(order, _)| *order);
    // Where fewer get on than commits are to wait for, they wait for those alone, as they do when a standby is lost.
    let get_on = fit.iter().filter(|(((stalls, ..), ..), _)| !stalls).count();
    if (1..settings.synchronous_node_count).contains(&get_on) {
        fit.truncate(get_on);
    }
    let count =
        if settings.synchronous_mode == SynchronousMode::Quorum { usize::MAX } else { settings.synchronous_node_count };
    let wanted: BTreeMap<&NodeName, Standby<'a>> =
        fit.into_iter().take(count).map(|((_, _, name), standby)| (name, standby)).collect();
    if wanted.is_empty() || wanted.keys().any(|name| record.standbys.contains(*name)) {
        return wanted;
    }
    // Those that give way stay until others are on record: at no time is there nobody who could take over.
    let giving_way = record.standbys.iter().filter_map(|name| Some((name, standby_of(members.get(name)?)?)));
    wanted.into_iter().chain(giving_way).collect()
}
