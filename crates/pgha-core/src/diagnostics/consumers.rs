//! Detects logical consumers that a failover left ahead of the cluster, or whose slot it lost before the cluster knew of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostics::finding::Finding;
use crate::observation::{Cluster, Dcs, Observation, Postgres, Role};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SlotName;
use crate::types::time::{Instant, Millis};
use crate::wire::rest::Discarded;

/// How long after the end of a timeline its consumers are reported. No member can observe that one was resynchronized.
const REPORTED: Millis = Millis::from_secs(24 * 3600);

/// How far the consumers of logical slots got on each recent timeline.
#[derive(Debug, Default)]
pub struct Consumers {
    progress: BTreeMap<(SlotName, Timeline), Progress>,
    /// The slots that `status` listed when it was last read.
    recorded: BTreeSet<SlotName>,
    /// The other slots that this member had when it was last the primary, and its timeline then.
    unrecorded: (BTreeSet<SlotName>, Option<Timeline>),
}

#[derive(Debug, Default)]
struct Progress {
    confirmed: Lsn,
    /// This member had the slot on that timeline; otherwise the position is only from `status`.
    own: bool,
    /// Where the timeline ended, and since when this member knows it.
    fork: Option<(Lsn, Instant)>,
}

impl Consumers {
    /// Records the position of one of this member's own slots.
    pub fn had(&mut self, slot: SlotName, timeline: Timeline, confirmed: Lsn) {
        self.raise(slot, timeline, confirmed).own = true;
    }

    fn raise(&mut self, slot: SlotName, timeline: Timeline, confirmed: Lsn) -> &mut Progress {
        let progress = self.progress.entry((slot, timeline)).or_default();
        progress.confirmed = progress.confirmed.max(confirmed);
        progress
    }

    /// Records what an observation shows. A primary that is cut off from ZooKeeper is the only one to see its consumers advance.
    pub fn learn(&mut self, observation: &Observation) {
        if let Postgres::Running(running) = &observation.postgres
            && let Role::Primary(primary) = &running.role
        {
            for (name, slot) in &primary.slots.logical {
                self.had(name.clone(), running.timeline, slot.position);
            }
            let unrecorded = primary.slots.logical.keys().filter(|name| !self.recorded.contains(*name));
            self.unrecorded = (unrecorded.cloned().collect(), Some(running.timeline));
        }
        if let Dcs::Seen(cluster) = &observation.dcs {
            self.learn_from(cluster, observation.now);
        }
    }

    fn learn_from(&mut self, cluster: &Cluster, now: Instant) {
        self.recorded = cluster.status.recorded_slots().into_keys().cloned().collect();
        let (slots, timeline) = &mut self.unrecorded;
        let is_own = cluster.status.timeline == *timeline;
        slots.retain(|slot| cluster.may_keep(slot) && !(is_own && self.recorded.contains(slot)));
        let kept = cluster.kept_slots();
        for &slot in &kept {
            if let Some((timeline, confirmed)) = cluster.status.timeline.zip(cluster.status.slots.get(slot)) {
                self.raise(slot.clone(), timeline, *confirmed);
            }
        }
        self.progress.retain(|(slot, timeline), progress| {
            progress.fork = progress.fork.or_else(|| Some((cluster.history.switches.end_of(*timeline)?, now)));
            kept.contains(slot) && progress.fork.is_none_or(|(_, since)| now.since(since) < REPORTED)
        });
    }

    /// What the primary and the former primary report. `discarded` is what this member has quarantined.
    pub fn findings(&self, is_primary: bool, discarded: &[Discarded]) -> Vec<Finding> {
        let finding = |((slot, timeline), progress): (&(SlotName, Timeline), &Progress)| {
            let (fork, _) = progress.fork.filter(|_| is_primary || progress.own)?;
            let (slot, timeline, confirmed) = (slot.clone(), *timeline, progress.confirmed);
            if confirmed > fork {
                return Some(Finding::LogicalSlotAhead { slot, confirmed, timeline, fork });
            }
            // A consumer confirms later than it receives, and Postgres saves a slot later still.
            let lost = discarded.iter().find(|it| it.timeline == timeline && it.committed > 0)?;
            Some(Finding::LogicalSlotMaybeAhead { slot, transactions: lost.committed, timeline })
        };
        let dropped: Vec<&str> = self.unrecorded.0.iter().filter(|_| !is_primary).map(SlotName::as_str).collect();
        let dropped = (!dropped.is_empty()).then(|| Finding::LogicalSlotsDropped { slots: dropped.join(", ") });
        self.progress.iter().filter_map(finding).chain(dropped).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::types::lsn::Switch;
    use crate::wire::{ClusterConfig, Document};

    #[test]
    fn a_position_beyond_the_fork_point_is_reported_for_a_day() {
        let config = br#"{"slots": {"cdc": {"type": "logical", "database": "app", "plugin": "pgoutput"}}}"#;
        let cdc = SlotName::parse("cdc").unwrap();
        for (confirmed, reported) in [(500, 0), (501, 1)] {
            let config = Document::new(Some(ClusterConfig::parse(config).unwrap()), 1);
            let (mut cluster, mut consumers) = (Cluster { config, ..Cluster::default() }, Consumers::default());
            let now = Instant::default();
            (cluster.status.timeline, cluster.status.slots) =
                (Some(Timeline(1)), [(cdc.clone(), Lsn(confirmed))].into());
            consumers.learn_from(&cluster, now);
            assert_eq!(consumers.findings(true, &[]), []);
            (cluster.status.timeline, cluster.status.slots) = (Some(Timeline(2)), [(cdc.clone(), Lsn(900))].into());
            let switch = Switch { parent: Timeline(1), switched_at: Lsn(500), reason: String::new() };
            Arc::make_mut(&mut cluster.history).switches.0.push(switch);
            consumers.learn_from(&cluster, now);
            assert_eq!([true, false].map(|is_primary| consumers.findings(is_primary, &[]).len()), [reported, 0]);
            consumers.learn_from(&cluster, now + REPORTED);
            assert_eq!(consumers.findings(true, &[]), []);
        }
    }
}
