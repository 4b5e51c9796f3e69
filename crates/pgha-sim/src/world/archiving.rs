//! Simulates WAL archiving, recycling, and recovery from the archive.

use pgha_core::decide::archive_conflict::{ArchivedFile, Resolution, resolve};

use crate::invariant;
use crate::model::archive::{Archive, Obstacle};
use crate::model::postgres::{Life, Server};
use crate::model::wal::Position;
use crate::mutant::Mutant;
use crate::scenario::Fault;
use crate::time::Span;
use crate::world::World;

/// `checkpoint_timeout`, in a world where everything is quicker.
const CHECKPOINT: Span = Span::secs(15);

impl World {
    /// What a server does about its WAL by itself, now and then: archive what is full, and write a checkpoint.
    pub(crate) fn keep_wal(&mut self, host: usize) {
        let now = self.now;
        if !self.moves(host) {
            return;
        }
        self.examine_archiver(host);
        let retained = self.retained_from(host);
        let pg = &mut self.hosts[host].pg;
        let (Some(server), Some(data)) = (&mut pg.server, &mut pg.data) else { return };
        if server.life != Life::Running {
            return;
        }
        if server.primary {
            // What was full at the last look has got there since.
            let full = std::mem::replace(&mut server.full, Archive::full(data.at.lsn));
            if full > 0 && self.archive.obstacle.is_none() && !self.upgrades.suspends_archive(data) {
                self.archive.add(&self.wal, data.at.branch, full);
            }
        }
        if server.checkpoint_due <= now {
            server.checkpoint_due = now + CHECKPOINT;
            let archived = if server.primary { self.archive.end(&self.wal, data.at.branch) } else { retained };
            let kept = data.kept;
            data.checkpointed(archived);
            invariant::archiving::check_retained(self, host, kept);
        }
    }

    /// The position from which a standby retains WAL with `wal_keep_size`.
    pub(super) fn retained_from(&self, host: usize) -> u64 {
        let agent = self.hosts[host].agent.as_deref().filter(|_| !self.is(Mutant::RecycleUnarchivedWal));
        let end = self.hosts[host].pg.data.as_ref().map_or(0, |data| data.at.lsn);
        end.saturating_sub(agent.and_then(|agent| agent.wal_retention.bytes()).unwrap_or(0))
    }

    /// The agent of a primary compares the file that the archiver fails on with the archive's version.
    fn examine_archiver(&mut self, host: usize) {
        let Some(obstacle) = self.archive.obstacle else { return };
        let is_primary = self.hosts[host].pg.server.as_ref().is_some_and(Server::writable);
        if !is_primary || !self.has_live_agent(host) || self.is(Mutant::IgnoreArchiveConflicts) {
            return;
        }
        let is_partial = obstacle == Obstacle::OtherPartial || self.is(Mutant::DiscardConflictingWal);
        let name = if is_partial { "000000010000000000000005.partial" } else { "000000010000000000000005" };
        let is_missing = obstacle == Obstacle::Outage && !self.is(Mutant::SkipUnarchivedWal);
        let archived = if is_missing { ArchivedFile::Missing } else { ArchivedFile::Different };
        let resolution = resolve(name, archived, self.hosts[host].saved_conflicts);
        if matches!(resolution, Resolution::Skip | Resolution::Save) {
            let is_saved = resolution == Resolution::Save;
            self.hosts[host].saved_conflicts += usize::from(is_saved);
            self.archive.obstacle = None;
            self.reached.mark("archive conflict resolved");
            invariant::archiving::check_skipped(self, host, obstacle, is_saved);
        }
    }

    /// A standby that streams from nobody replays what it finds in the archive.
    pub(crate) fn restore(&mut self, host: usize) {
        // In the other histories the filter would only delay a standby, and change what their seeds are known for.
        let has_stray = self.scenario.faults.iter().any(|planned| planned.fault == Fault::StrayTimeline);
        let is_filtered = (has_stray || self.other.is_some()) && !self.is(Mutant::FollowStrayTimeline);
        let pg = &mut self.hosts[host].pg;
        let (Some(server), Some(data)) = (&mut pg.server, &mut pg.data) else { return };
        let at = self.archive.replayed(&self.wal, data.at, pg.lineage.as_ref().filter(|_| is_filtered));
        let is_hidden = pg.restored.is_some_and(|it| !self.wal.contains(at, it) && !self.wal.contains(it, at));
        if server.promoting.is_none() && at != data.at && !is_hidden && !self.upgrades.suspends_archive(data) {
            if self.scenario.delay.is_some_and(|delay| delay.member == host) {
                self.defers(host, at);
                return;
            }
            server.restored = self.now;
            data.at = at;
            data.catch_up(&self.wal);
            invariant::stray::check_replay(self, host, at);
        }
    }

    /// An operator restores a backup, promotes it at the end of the archive, and abandons it.
    pub(crate) fn rehearse_restore(&mut self, leader: usize) {
        let pg = &self.hosts[leader].pg;
        let (Some(server), Some(data)) = (&pg.server, &pg.data) else { return };
        let end = Position { lsn: self.archive.end(&self.wal, data.at.branch), ..data.at };
        let newest = self.archive.newest(self.wal.timeline(end.branch));
        let is_archived = self.wal.on_the_way(end.branch, end.lsn) == end && end.lsn > 0;
        // An ID that a member has reserved, but not archived, cannot be protected.
        let is_free = self.zk.committed.cluster.history.reserved.is_some_and(|reserved| reserved <= newest);
        let is_known = (0..self.scenario.members).all(|member| self.hosts[member].pg.lineage.is_some());
        if server.primary && is_archived && is_free && is_known {
            let stray = self.wal.promote(end, newest, leader);
            self.archive.add_stray(&self.wal, stray, self.now);
            self.reached.mark("stray timeline in the archive");
        }
    }

    /// Whether `upstream` still has the WAL that `member` needs next.
    pub(crate) fn has_wal(&mut self, upstream: usize, member: usize) -> bool {
        let kept = self.hosts[upstream].pg.data.as_ref().map_or(0, |data| data.kept);
        let needed = self.hosts[member].pg.data.as_ref().map_or(0, |data| data.at.lsn);
        if needed < kept {
            self.reached.mark("needed WAL was recycled");
            invariant::wal_retained::check_recycled(self, upstream, member);
        }
        needed >= kept
    }
}
