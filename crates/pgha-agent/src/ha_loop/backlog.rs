//! The loop's part in keeping an archive backlog through a change of primary: the primary publishes it, the standbys retain its
//! WAL, and a new primary reports what it lacks.

use pgha_core::decide::oldest_uncopied;
use pgha_core::observation::{Cluster, Dcs, Postgres, Role};
use pgha_core::types::lsn::Segment;
use pgha_core::types::time::Instant;

use super::agent::Agent;
use crate::monitors::archive_backlog::ArchiveBacklog;

impl Agent {
    pub(super) fn observe_backlog(&mut self, dcs: &Dcs, postgres: &mut Postgres, now: Instant) {
        let status = match dcs {
            Dcs::Seen(cluster) => {
                self.retain_wal(cluster, postgres, now);
                Some(&cluster.status)
            }
            Dcs::Silent { .. } => None,
        };
        let (Postgres::Running(running), Some(size)) = (postgres, self.context.segment_size()) else { return };
        let timeline = running.timeline;
        let Role::Primary(primary) = &mut running.role else {
            self.monitors.archive_backlog = ArchiveBacklog::default();
            return;
        };
        // Its first renewal as the primary replaces the former one's status.
        if let Some(inherited) = status.filter(|it| it.timeline < Some(timeline)).and_then(|it| it.unarchived) {
            self.gaps.inherit(timeline, inherited);
        }
        let current = Segment::of(timeline, primary.flushed, size);
        primary.unarchived = self.monitors.archive_backlog.poll(&self.context, current, now);
    }

    fn retain_wal(&mut self, cluster: &Cluster, postgres: &Postgres, now: Instant) {
        self.wal_retention.observe(now, &cluster.status, oldest_uncopied(self.member.settings(), cluster, postgres));
        let may_be_standby = postgres.primary().is_none() && *postgres != Postgres::NoData;
        self.reload |= self.context.conf.retain_wal(self.wal_retention.bytes()) && may_be_standby;
    }
}
