//! The loop's part in keeping an archive backlog through a change of primary: the primary publishes it, the standbys retain its
//! WAL, and a new primary fetches what it lacks from the other members.

use pgha_core::decide::oldest_uncopied;
use pgha_core::observation::{Dcs, Postgres, Role};
use pgha_core::types::lsn::Segment;
use pgha_core::types::time::Instant;

use super::agent::Agent;
use crate::monitors::archive_backlog::ArchiveBacklog;

impl Agent {
    pub(super) fn observe_backlog(&mut self, dcs: &Dcs, postgres: &mut Postgres, now: Instant) {
        self.retain_wal(dcs, postgres, now);
        let (Postgres::Running(running), Some(size)) = (postgres, self.context.segment_size()) else { return };
        let timeline = running.timeline;
        let Role::Primary(primary) = &mut running.role else {
            self.monitors.archive_backlog = None;
            return;
        };
        let others = self.known.addresses.iter().filter(|(name, _)| **name != self.context.config.name);
        self.gaps.learn_members(others.map(|(_, address)| address));
        let backlog = self.monitors.archive_backlog.get_or_insert_with(|| {
            let inherited = self.wal_retention.unarchived();
            if let Some(from) = inherited {
                self.gaps.inherit(timeline, from);
            }
            ArchiveBacklog::new(inherited)
        });
        primary.unarchived = backlog.poll(&self.context, Segment::of(timeline, primary.flushed, size), now);
    }

    fn retain_wal(&mut self, dcs: &Dcs, postgres: &Postgres, now: Instant) {
        let cluster = if let Dcs::Seen(cluster) = dcs { Some(cluster) } else { None };
        let uncopied = cluster.and_then(|cluster| oldest_uncopied(self.member.settings(), cluster, postgres));
        let own = postgres.position();
        self.wal_retention.observe(now, cluster.map(|it| &*it.status), own, uncopied);
        let Some(bytes) = self.wal_retention.bytes() else { return };
        let may_be_standby = postgres.primary().is_none() && *postgres != Postgres::NoData;
        self.reload |= self.context.conf.retain_wal(bytes) && may_be_standby;
    }
}
