//! Changes the znode `sync` and `synchronous_standby_names` one safe step at a time, until they name the selected standbys.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::method::SyncMethod;
use super::names::{StandbyNames, count, spell};
use super::selection::{Standby, StandbyHealth, select};
use super::voters::{Voters, owners};
use crate::observation::{Member, Primary, Sender};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, StreamName};
use crate::wire::{ClusterSettings, SyncRecord};

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// `sync` and the setting agree, and name the selected standbys.
    Settled,
    /// Claim `sync` for a new primary, or clear it.
    Claim(SyncRecord),
    /// Write `sync`.
    Record(SyncRecord),
    /// Change `synchronous_standby_names`.
    SetNames(StandbyNames),
    /// Not every Postgres process has loaded the setting yet.
    WaitApplied,
    /// The new standbys do not yet have all commits from before they became synchronous.
    WaitCaughtUp,
}

/// The state between steps: how far the current setting is known to have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncBarrier {
    /// A value that was set while every process had the previous one, so their state shows whether they have loaded it.
    ordered: Option<String>,
    /// Seen to be applied everywhere.
    applied: Option<String>,
    /// An upper bound for the earlier commits, read after the value was seen to be applied.
    lsn: Option<Lsn>,
    /// The connections through which standbys have confirmed commits since. A standby that has reconnected may have
    /// less WAL.
    through: BTreeMap<NodeName, u64>,
}

/// Decides one step for the primary `me`.
pub fn step(
    me: &NodeName,
    settings: &ClusterSettings,
    record: &SyncRecord,
    primary: &Primary,
    members: &BTreeMap<NodeName, Member>,
    health: &StandbyHealth,
    barrier: SyncBarrier,
) -> (Step, SyncBarrier) {
    let with = |leader: Option<&NodeName>, voters: Voters| SyncRecord {
        leader: leader.cloned(),
        alone: record.alone && record.leader.as_ref() == leader && voters.standbys.is_empty(),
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

    let wanted = select(settings, record, primary, members, health);
    let is_settled = is_settled(settings, record, primary, &wanted);
    if record.alone && (is_settled || !settings.synchronous_mode_strict) {
        // The operator's permission was not needed, and must not apply to a later outage.
        return (Step::Record(SyncRecord { alone: false, ..record.clone() }), barrier);
    }
    if is_settled {
        return (Step::Settled, barrier);
    }
    let relaxed = record.alone.then(|| ClusterSettings { synchronous_mode_strict: false, ..settings.clone() });
    let settings = relaxed.as_ref().unwrap_or(settings);
    let streams: BTreeSet<StreamName> = wanted.values().map(|sender| sender.stream.clone()).collect();
    let connections: BTreeMap<NodeName, &Sender> =
        wanted.iter().map(|(name, standby)| ((*name).clone(), standby.sender)).collect();
    let shown = StandbyNames::parse(&primary.sync_names);
    let known = Voters::new(record.standbys.clone(), record.quorum);
    let recorded = |voters: Voters| Step::Record(with(Some(me), voters));
    if !known.fit(&shown) {
        // The setting was overridden: Postgres does not wait for the listed standbys, or not for enough of them.
        return (recorded(known.between(&shown, &shown, &known.standbys)), SyncBarrier::default());
    }
    if streams.is_empty() && settings.synchronous_mode_strict && shown != StandbyNames::Nothing {
        // No commit is acknowledged without the listed standbys, so they stay eligible. After a promotion, the named ones are
        // about to connect.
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
        let turn = matches!(shown, StandbyNames::Of(SyncMethod::First, ..));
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
            // The processes would look the same with an older value.
            return change(shown.turned());
        }
        return (Step::WaitApplied, SyncBarrier { applied: value, ..barrier });
    }
    // The position is read after the setting was seen to be applied, so every acknowledged commit that did not wait is
    // below it. One that did wait may be above it, and depends on the standbys that confirmed it. Those are not listed
    // yet, so until they are, they might be recloned from older data or lose their disk.
    let through: BTreeMap<NodeName, u64> =
        connections.iter().map(|(name, sender)| (name.clone(), sender.connected)).collect();
    let least = barrier.lsn.filter(|_| barrier.through == through).unwrap_or(primary.flushed);
    let barrier = SyncBarrier { lsn: Some(least), through, ..barrier };
    let has_everything = |name: &&NodeName| {
        let has_it = || connections.get(*name).is_some_and(|sender| sender.flushed >= least);
        (known.quorum == 0 && known.standbys.contains(*name)) || has_it()
    };
    let caught_up: BTreeSet<NodeName> = wanted.iter().filter(has_everything).cloned().collect();
    // At most `quorum` of the new voters may lack a commit.
    let next = if caught_up.len() + goal.quorum >= wanted.len() { goal } else { Voters::new(caught_up, goal.quorum) };
    if next == known || next.standbys.is_empty() {
        return (Step::WaitCaughtUp, barrier);
    }
    (recorded(next), barrier)
}

/// Whether `sync` and the setting are in their final state. This is the usual case, so it is checked first and cheaply.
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
    record.quorum + count == wanted.len() && primary.sync_names == spell(SyncMethod::Any, count, streams())
}
