//! Detects logical consumers that a failover left ahead of the cluster.
//!
//! A primary sends a commit to consumers as soon as it has flushed it, without waiting for a standby. Only failover slots prevent that.

use std::collections::BTreeMap;

use crate::diagnostics::finding::Finding;
use crate::observation::{Cluster, Dcs, Observation, Postgres, Role};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SlotName;
use crate::types::time::{Instant, Millis};
use crate::wire::rest::Discarded;

/// How long after the end of a timeline its consumers are reported. No member can observe that one was resynchronized.
const REPORTED: Millis = Millis::from_secs(24 * 3600);

/// How far the consumers of permanent logical slots got on each recent timeline.
#[derive(Debug, Default)]
pub struct Consumers(BTreeMap<(SlotName, Timeline), Progress>);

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
        let progress = self.0.entry((slot, timeline)).or_default();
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
        }
        if let Dcs::Seen(cluster) = &observation.dcs {
            self.learn_from(cluster, observation.now);
        }
    }

    fn learn_from(&mut self, cluster: &Cluster, now: Instant) {
        let declared = || cluster.settings().logical_slots();
        for slot in declared() {
            if let Some((timeline, confirmed)) = cluster.status.timeline.zip(cluster.status.slots.get(slot)) {
                self.raise(slot.clone(), timeline, *confirmed);
            }
        }
        self.0.retain(|(slot, timeline), progress| {
            progress.fork = progress.fork.or_else(|| Some((cluster.history.switches.end_of(*timeline)?, now)));
            declared().any(|it| it == slot) && progress.fork.is_none_or(|(_, since)| now.since(since) < REPORTED)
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
        self.0.iter().filter_map(finding).collect()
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
