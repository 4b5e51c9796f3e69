//! Simulates the WAL that crosses the link between two sites, by streaming and from the other site's archive.

use pgha_core::{
    diagnostics::failure::{Class, Failure},
    wire::site,
};

use super::state::World;
use crate::{
    event::Event,
    model::{
        postgres::{Life, Sender},
        site::REMOTE,
    },
    time::Span,
    violation::Violation,
};

/// Both ends give up a silent connection after this.
const SILENCE: Span = Span::secs(8);

impl World {
    pub(crate) fn cross_link(&mut self) {
        let again = self.between(20, 250);
        self.later(again, Event::SiteLink);
        let now = self.now;
        for member in 0..self.scenario.members {
            self.watch_other_site(member);
            let moves = self.moves(member);
            let Some(server) = self.hosts[member].pg.server.as_mut().filter(|it| moves && it.life == Life::Running)
            else {
                continue;
            };
            server.site_sender.take_if(|(_, heard)| now.since(*heard) > SILENCE);
            if let Some(source) = server.follows.filter(|it| *it >= REMOTE && server.replays_until <= now) {
                self.stream_from_source(member, source);
            }
        }
    }

    /// The start of the source's server that would stream to `member`, or the error of its WAL receiver.
    pub(crate) fn source_sender(&self, member: usize, source: usize) -> Result<u32, Failure> {
        let (theirs, mine) = (&self.host_at(source).pg, &self.hosts[member].pg);
        let answers = self.reaches(member, source) && self.other.as_ref().is_some_and(|it| it.moves(source - REMOTE));
        let receiver = mine.server.as_ref().and_then(|server| server.receiver);
        let server = theirs.server.as_ref().filter(|it| {
            answers && (it.life == Life::Running || it.life == Life::Stopping && receiver == Some((source, it.number)))
        });
        let (Some(server), Some(theirs), Some(mine)) = (server, &theirs.data, &mine.data) else {
            return Err(Failure::new(Class::Unreachable, "could not connect to the primary server"));
        };
        if theirs.slots.usable(&site::slot()).is_none() {
            Err(Failure::new(Class::Refused, "replication slot does not exist"))
        } else if !self.wal.accepts(theirs.at, mine.at) {
            Err(Failure::new(Class::Data, "requested starting point is not in this server's history"))
        } else if mine.at.lsn < theirs.kept {
            Err(Failure::new(Class::Data, "requested WAL segment has already been removed"))
        } else {
            Ok(server.number)
        }
    }

    fn stream_from_source(&mut self, member: usize, source: usize) {
        let (now, sender, is_silent) =
            (self.now, self.source_sender(member, source), !self.reaches(member, source) || !self.host_at(source).on);
        let (Some(other), pg) = (&mut self.other, &mut self.hosts[member].pg) else { return };
        let (Some(server), Some(data)) = (&mut pg.server, &mut pg.data) else { return };
        let theirs = &mut other.hosts[source - REMOTE].pg;
        let (Ok(number), Some(primary), Some(theirs)) = (sender, &mut theirs.server, &mut theirs.data) else {
            server.receiver.take_if(|_| !is_silent || now.since(server.heard) > SILENCE);
            return;
        };
        if !self.wal.contains(theirs.at, data.at) {
            let text = format!("{} streams from a source that lacks its WAL", self.names[member]);
            return self.violate(Violation::new("one history", text));
        }
        let (has_more, lsn) = (data.at != theirs.at, theirs.at.lsn);
        (server.receiver, server.heard, data.at) = (Some((source, number)), now, theirs.at);
        if self.rng.u8(..8) == 0 {
            data.catch_up(&self.wal);
        }
        let name = site::stream_name(&self.names[member]);
        primary.site_sender =
            Some((Sender { name, flushed: lsn, replayed: lsn, streaming: true, ..Sender::default() }, now));
        theirs.slots.advance(&site::slot(), lsn, primary);
        let relayed: Vec<usize> =
            (0..self.scenario.members).filter(|it| has_more && server.senders[*it].is_some()).collect();
        for follower in relayed {
            self.ship(member, follower, lsn);
        }
    }

    /// The WAL receiver of `member` ends its connection, so a source at the other site need not wait for [`SILENCE`].
    pub(super) fn close_site_stream(&mut self, member: usize, source: usize) {
        let Some(index) = source.checked_sub(REMOTE).filter(|_| self.reaches(member, source)) else { return };
        let name = site::stream_name(&self.names[member]);
        if let Some(primary) = self.other.as_mut().and_then(|other| other.hosts[index].pg.server.as_mut()) {
            primary.site_sender.take_if(|(sender, _)| sender.name == name);
        }
    }

    /// A standby that does not stream also fetches from the other site's archive, through any agent there.
    pub(super) fn restore_from_other_site(&mut self, member: usize) {
        let Some(other) = &self.other else { return };
        let is_served =
            (0..self.scenario.members).any(|it| other.has_live_agent(it) && self.reaches(member, REMOTE + it));
        let pg = &mut self.hosts[member].pg;
        let (Some(server), Some(data), Some(lineage)) = (&mut pg.server, &mut pg.data, &pg.lineage) else { return };
        let at = other.archive.replayed(&self.wal, data.at, Some(lineage));
        let has_ended =
            lineage.values().any(|it| it.parent == self.wal.timeline(at.branch) && it.switched_at.0 < at.lsn);
        if is_served && server.promoting.is_none() && at != data.at && !has_ended {
            (server.restored, data.at) = (self.now, at);
            data.catch_up(&self.wal);
            self.reached.mark("WAL from the other site's archive");
        }
    }
}
