//! Chooses how a stopped member rejoins the cluster: a plain start, `pg_rewind`, or a clone.

use serde::{Deserialize, Serialize};

use crate::observation::{Control, ControlState, DataDirHistory, History, Member, Standby};
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;

/// A step in the escalation for a standby that does not stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RejoinStep {
    /// Start and stream.
    #[default]
    Start,
    /// Restart: it did not stream although the leader was reachable.
    Restart,
    /// The restart did not help: run `pg_rewind`, even if the timeline histories seem to match.
    Rewind,
    /// `pg_rewind` cannot help, or did not.
    Clone,
}

impl RejoinStep {
    /// The next step.
    #[must_use]
    pub fn next(self) -> Self {
        match self {
            Self::Start => Self::Restart,
            Self::Restart => Self::Rewind,
            Self::Rewind | Self::Clone => Self::Clone,
        }
    }
}

/// The cheapest method that can work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    /// Same history: start, stream, and fetch from the archive what the leader has recycled.
    Start,
    /// The WAL has diverged.
    Rewind,
    /// `pg_rewind` cannot help.
    Clone,
    /// The leader's history is not recorded yet.
    AwaitHistory,
    /// The leader has not yet written the checkpoint that lets `pg_rewind` see its timeline: until then `pg_rewind`
    /// of Postgres 15 says "no rewind required" to a diverged target (it reads the source's control file).
    AwaitCheckpoint,
}

/// Chooses the method for a stopped data directory.
pub fn plan(
    control: &Control,
    data_dir_history: &DataDirHistory,
    me: &NodeName,
    leader: &Member,
    history: &History,
    lowest: RejoinStep,
) -> Plan {
    let Some(leader_timeline) = leader.timeline else {
        return Plan::AwaitHistory;
    };
    if history.timeline() < leader_timeline {
        return Plan::AwaitHistory;
    }
    let parted = data_dir_history.rewind_unfinished
        || lowest > RejoinStep::Restart
        || has_diverged(control, data_dir_history, leader_timeline, history)
        || has_abandoned_timeline(data_dir_history, leader_timeline, history);
    // If two members began the same timeline, pg_rewind would see no divergence, or too little of it.
    let hidden = shares_timeline_id(control, data_dir_history, me, history)
        || parted && (control.timeline == leader_timeline || !history.switches.shows_end_of(control.timeline));
    if hidden || (parted && lowest == RejoinStep::Clone) {
        Plan::Clone
    } else if !parted {
        Plan::Start
    } else if leader.checkpoint_pending {
        Plan::AwaitCheckpoint
    } else {
        Plan::Rewind
    }
}

/// Whether the data may have been written on a timeline whose ID the cluster uses for another one.
pub fn shares_timeline_id(
    control: &Control,
    data_dir_history: &DataDirHistory,
    me: &NodeName,
    history: &History,
) -> bool {
    has_duplicate_timeline(data_dir_history, me, history) || is_foreign(control, me, history)
}

/// Whether this member began a timeline, or may have, that the cluster attributes to another member.
fn has_duplicate_timeline(data_dir_history: &DataDirHistory, me: &NodeName, history: &History) -> bool {
    let begun_by_other = |begun| history.begun_by.get(&begun).is_some_and(|beginner| beginner != me);
    [data_dir_history.promoted_to, data_dir_history.promoting_to].into_iter().flatten().any(begun_by_other)
}

/// Whether the data was a primary's on a timeline that another member began, so the record of our promotion was lost.
fn is_foreign(control: &Control, me: &NodeName, history: &History) -> bool {
    let served = !control.standby_signal
        && !control.backup_label
        && matches!(control.state, ControlState::ShutDown | ControlState::InProduction | ControlState::Other);
    served && history.begun_by.get(&control.timeline).is_some_and(|beginner| beginner != me)
}

/// Whether this member began a timeline, or ordered a promotion to it, that is not in the leader's history. The
/// promotion may have completed unobserved or unrecorded, and been replayed since, although the control file shows the
/// previous timeline.
fn has_abandoned_timeline(data_dir_history: &DataDirHistory, leader_timeline: Timeline, history: &History) -> bool {
    [data_dir_history.promoted_to, data_dir_history.promoting_to]
        .into_iter()
        .flatten()
        .any(|begun| history.is_settled(begun) && begun != leader_timeline && history.switches.end_of(begun).is_none())
}

fn has_diverged(
    control: &Control,
    data_dir_history: &DataDirHistory,
    leader_timeline: Timeline,
    history: &History,
) -> bool {
    if control.timeline == leader_timeline {
        // Only a duplicate timeline ID could make this a crashed primary of the leader's timeline, because each leader
        // promotes to a new one.
        return false;
    }
    let Some(end) = history.switches.end_of(control.timeline).filter(|_| control.timeline < leader_timeline) else {
        return true;
    };
    match control.state {
        // The shutdown checkpoint is the last record. The leader's timeline begins after it only if the leader received
        // all of it.
        ControlState::ShutDown => control.checkpoint >= end,
        ControlState::ShutDownInRecovery | ControlState::InArchiveRecovery => control.min_recovery_end > end,
        // A clone that was never started shows its source's state. On the new timeline it would never reach the end of its backup.
        ControlState::InProduction | ControlState::Other if control.backup_label => control.min_recovery_end > end,
        // It may have written WAL that no standby received; pg_rewind finds out after crash recovery.
        ControlState::InProduction | ControlState::Other => {
            data_dir_history.ends_before.is_none_or(|limit| limit > end)
        }
    }
}

/// Whether a standby that is *starting* has diverged, and must not receive WAL. [`standby_has_diverged`] needs it to be
/// running. A member that was frozen during its promotion may have replayed the next leader's timeline and then taken
/// the following ID, which another member has by now. Postgres cannot tell the two apart.
pub fn starts_diverged(data_dir_history: &DataDirHistory, leader: &Member, history: &History) -> bool {
    leader.timeline.is_some_and(|timeline| has_abandoned_timeline(data_dir_history, timeline, history))
}

/// Whether the outcome of this member's promotion is not recorded yet. If the reservations were deleted, its timeline
/// ID may be reused, and that timeline would be mistaken for this member's own.
pub fn awaits_record(data_dir_history: &DataDirHistory, history: &History) -> bool {
    data_dir_history.promoting_to.is_some_and(|begun| !history.is_settled(begun))
}

/// Whether a *running* standby has replayed WAL that is not in the leader's history; `None` while that is not known.
pub fn standby_has_diverged(
    timeline: Timeline,
    standby: &Standby,
    data_dir_history: &DataDirHistory,
    me: &NodeName,
    leader: &Member,
    history: &History,
) -> Option<bool> {
    let leader_timeline = leader.timeline?;
    if has_duplicate_timeline(data_dir_history, me, history)
        || !standby.streaming && has_abandoned_timeline(data_dir_history, leader_timeline, history)
    {
        return Some(true);
    }
    if timeline == leader_timeline {
        return Some(false);
    }
    if timeline > leader_timeline {
        // The stream can bring a new timeline before ZooKeeper does.
        return (!standby.streaming).then_some(true);
    }
    if history.timeline() < leader_timeline {
        return None;
    }
    Some(history.switches.end_of(timeline).is_none_or(|end| standby.replayed > end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::{Attachment, Slots};
    use crate::types::lsn::{Lsn, Switch, TimelineHistory};
    use crate::types::name::SystemId;

    fn name(text: &str) -> NodeName {
        NodeName::try_from(text).unwrap()
    }

    fn history() -> History {
        let switch = |parent, at| Switch { parent: Timeline(parent), switched_at: Lsn(at), reason: String::new() };
        History {
            of_source: false,
            guessed: false,
            newest: Some(Timeline(3)),
            reserved: None,
            switches: TimelineHistory(vec![switch(1, 100), switch(2, 200)]),
            begun_by: [(Timeline(2), name("db1")), (Timeline(3), name("db2"))].into(),
        }
    }

    fn control(timeline: u32, state: ControlState, checkpoint: u64) -> Control {
        Control {
            system_id: SystemId(7),
            timeline: Timeline(timeline),
            state,
            checkpoint: Lsn(checkpoint),
            min_recovery_end: Lsn(checkpoint),
            segment_size: None,
            backup_label: false,
            standby_signal: matches!(state, ControlState::ShutDownInRecovery | ControlState::InArchiveRecovery),
        }
    }

    fn leader() -> Member {
        Member { is_primary: true, is_running: true, timeline: Some(Timeline(3)), ..Member::default() }
    }

    fn plan_for(control: &Control) -> Plan {
        plan(control, &DataDirHistory::default(), &name("db1"), &leader(), &history(), RejoinStep::Start)
    }

    #[test]
    fn a_clean_shutdown_before_the_switch_just_starts() {
        assert_eq!(plan_for(&control(2, ControlState::ShutDown, 190)), Plan::Start);
    }

    #[test]
    fn a_clean_shutdown_that_the_leader_did_not_get_is_rewound() {
        assert_eq!(plan_for(&control(2, ControlState::ShutDown, 200)), Plan::Rewind);
    }

    #[test]
    fn a_crashed_primary_is_rewound_wherever_its_checkpoint_was() {
        assert_eq!(plan_for(&control(2, ControlState::InProduction, 10)), Plan::Rewind);
    }

    #[test]
    fn a_standby_behind_the_switch_just_starts() {
        assert_eq!(plan_for(&control(1, ControlState::InArchiveRecovery, 100)), Plan::Start);
        assert_eq!(plan_for(&control(1, ControlState::InArchiveRecovery, 101)), Plan::Rewind);
    }

    #[test]
    fn a_clone_whose_backup_ends_after_the_switch_is_rewound() {
        let clone = |end| Control {
            backup_label: true,
            min_recovery_end: Lsn(end),
            ..control(2, ControlState::InProduction, 150)
        };
        assert_eq!([200, 201].map(|end| plan_for(&clone(end))), [Plan::Start, Plan::Rewind]);
    }

    #[test]
    fn a_timeline_outside_the_history_is_rewound() {
        assert_eq!(plan_for(&control(4, ControlState::ShutDown, 1)), Plan::Rewind);
    }

    /// It was promoted while its agent was dead, killed by the guard, and started as a standby before there was another
    /// leader. Its control file shows the previous timeline.
    #[test]
    fn what_a_promotion_began_and_nobody_saw_is_not_the_leaders() {
        let standby = |streaming| Standby {
            received: Lsn(150),
            replayed: Lsn(150),
            complete: true,
            streaming,
            upstream: None,
            attachment: Attachment::Attached,
            slots: Slots::default(),
            checkpoint_pending: false,
            paused: false,
            delayed: false,
            shortage: None,
            has_sync_names: false,
            closed: None,
        };
        let parted = |begun, streaming| {
            let history = History { switches: TimelineHistory(history().switches.0[1..].to_vec()), ..history() };
            let pasts = [
                DataDirHistory { promoting_to: begun, ..DataDirHistory::default() },
                // It has come about, and the record of it has not.
                DataDirHistory { promoted_to: begun, ..DataDirHistory::default() },
            ];
            let parted = pasts.map(|data_dir_history| {
                standby_has_diverged(
                    Timeline(2),
                    &standby(streaming),
                    &data_dir_history,
                    &name("db2"),
                    &leader(),
                    &history,
                )
            });
            assert_eq!(parted[0], parted[1], "{begun:?}");
            parted[0]
        };
        assert_eq!(parted(None, false), Some(false));
        assert_eq!(parted(Some(Timeline(1)), false), Some(true));
        // Its own numbers are nobody else's: who streams has the leader's history.
        assert_eq!(parted(Some(Timeline(1)), true), Some(false));
        assert_eq!([3, 4].map(|begun| parted(Some(Timeline(begun)), false)), [Some(false); 2]);
    }

    /// The cluster was restored to a time before the last change of the primary; Postgres refuses to start what lies between.
    #[test]
    fn what_a_restore_left_behind_is_copied() {
        let text = "1\t0/100\tno recovery target specified\n2\t0/C0\tbefore a time\n";
        let switches = TimelineHistory::parse(text).unwrap();
        let history = History { switches, newest: Some(Timeline(3)), begun_by: [].into(), ..history() };
        let leader = Member { timeline: Some(Timeline(3)), ..leader() };
        let plan = |timeline, at| {
            let stopped = control(timeline, ControlState::ShutDown, at);
            plan(&stopped, &DataDirHistory::default(), &name("db3"), &leader, &history, RejoinStep::Start)
        };
        assert_eq!([0xB0, 0xE0].map(|at| plan(1, at)), [Plan::Start, Plan::Clone]);
        // Its own history says where it parted.
        assert_eq!(plan(2, 0xE0), Plan::Rewind);
    }

    #[test]
    fn twins_are_copied() {
        let data_dir_history = DataDirHistory { promoted_to: Some(Timeline(3)), ..DataDirHistory::default() };
        let stopped = control(3, ControlState::ShutDown, 250);
        assert_eq!(
            plan(&stopped, &data_dir_history, &name("db1"), &leader(), &history(), RejoinStep::Start),
            Plan::Clone
        );
        assert_eq!(
            plan(&stopped, &data_dir_history, &name("db2"), &leader(), &history(), RejoinStep::Start),
            Plan::Start
        );
        // Nobody saw what came of its promotion, and the record of it was deleted.
        let data_dir_history = DataDirHistory { promoting_to: Some(Timeline(3)), ..DataDirHistory::default() };
        let crashed = control(2, ControlState::InProduction, 150);
        assert_eq!(
            plan(&crashed, &data_dir_history, &name("db1"), &leader(), &history(), RejoinStep::Start),
            Plan::Clone
        );
    }

    #[test]
    fn what_is_not_known_is_waited_for() {
        let ahead = Member { timeline: Some(Timeline(4)), ..leader() };
        let crashed = control(2, ControlState::InProduction, 10);
        assert_eq!(
            plan(&crashed, &DataDirHistory::default(), &name("db1"), &ahead, &history(), RejoinStep::Start),
            Plan::AwaitHistory
        );
        let early = Member { checkpoint_pending: true, ..leader() };
        assert_eq!(
            plan(&crashed, &DataDirHistory::default(), &name("db1"), &early, &history(), RejoinStep::Start),
            Plan::AwaitCheckpoint
        );
        assert_eq!(
            plan(&crashed, &DataDirHistory::default(), &name("db1"), &early, &history(), RejoinStep::Clone),
            Plan::Clone
        );
    }

    #[test]
    fn what_did_not_stream_climbs_the_ladder() {
        let fits = control(2, ControlState::ShutDown, 190);
        let climb = |step| plan(&fits, &DataDirHistory::default(), &name("db1"), &leader(), &history(), step);
        assert_eq!(
            [RejoinStep::Start, RejoinStep::Restart, RejoinStep::Rewind, RejoinStep::Clone].map(climb),
            [Plan::Start, Plan::Start, Plan::Rewind, Plan::Clone]
        );
    }
}
