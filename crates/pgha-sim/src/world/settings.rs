//! Simulates configuration reloads, which each PostgreSQL process applies at its own time.

use crate::event::{Event, Taker, Who};
use crate::model::postgres::{Life, SyncNames};
use crate::oracle::Waiver;
use crate::time::Span;
use crate::world::World;

impl World {
    /// `ALTER SYSTEM`: a primary waits for nobody, a standby streams from nobody.
    pub(crate) fn alter_system(&mut self, host: usize) {
        let waits = !self.hosts[host].pg.configured.is_empty();
        let Some(server) = self.hosts[host].pg.server.as_mut().filter(|server| server.life == Life::Running) else {
            return;
        };
        if server.primary {
            server.altered |= waits;
            self.oracle.waivers.insert(host, Waiver::Given);
            self.set_sync_names(host, String::new());
        } else {
            self.follow(host, None);
        }
    }

    /// The primary runs with more of a setting than this standby: its replay pauses until it is started anew.
    pub(crate) fn starve(&mut self, host: usize) {
        let Some(at) = self.hosts[host].pg.data.as_ref().map(|data| data.at.lsn) else { return };
        let server = self.hosts[host].pg.server.as_mut().filter(|it| it.life == Life::Running && !it.primary);
        if let Some(server) = server.filter(|server| server.promoting.is_none()) {
            server.short = Some(at);
        }
    }

    /// The setting is written and announced; each process takes it when it gets round to it.
    pub(crate) fn set_sync_names(&mut self, host: usize, text: String) {
        self.hosts[host].pg.configured = text;
        let members = self.scenario.members;
        let Some(server) = &mut self.hosts[host].pg.server else { return };
        server.setting += 1;
        let (setting, number) = (server.setting, server.number);
        let who = Who { host, start: number };
        // Clients are busiest when it is least convenient.
        for _ in 0..4 {
            self.oracle.sent += 1;
            let write = self.oracle.sent;
            let delay = self.between(0, 400);
            self.later(delay, Event::Commit { host, write });
        }
        let mut takers = vec![(Taker::Query, 1, 20), (Taker::Checkpointer, 1, 300)];
        if self.impostor.is_some() {
            takers.push((Taker::Foreign, 1, 60));
        }
        takers.extend(
            (0..members).map(|member| (Taker::Sender(member), 1, if self.rng.u8(0..4) == 0 { 900 } else { 60 })),
        );
        for (taker, least, most) in takers {
            let delay = self.between(least, most);
            if matches!(taker, Taker::Checkpointer)
                && delay > Span::millis(60)
                && let Some(server) = self.server(who)
            {
                // One that takes long is seen to be busy; one that is only not scheduled yet is not.
                server.settling = true;
            }
            self.later(delay, Event::Setting { who, setting, taker });
        }
    }

    pub(crate) fn take_setting(&mut self, who: Who, setting: u32, taker: Taker) {
        let text = self.hosts[who.host].pg.configured.clone();
        let names = SyncNames::parse(&text);
        let Some(server) = self.server(who) else { return };
        if server.setting != setting {
            return;
        }
        match taker {
            Taker::Query => server.shown = names,
            Taker::Sender(member) => {
                if let Some(sender) = &mut server.senders[member] {
                    sender.names = names;
                }
                self.release(who.host, Some(member));
            }
            Taker::Foreign => {
                if let Some(sender) = &mut server.foreign {
                    sender.names = names;
                }
                self.release(who.host, None);
            }
            Taker::Checkpointer => {
                server.settling = false;
                let was = std::mem::replace(&mut server.defined, names.is_defined());
                if was && !server.defined {
                    // Everybody who waits is let go (SyncRepUpdateSyncStandbysDefined).
                    let freed = std::mem::take(&mut server.waiting);
                    for waiting in freed {
                        self.acknowledge(who.host, waiting);
                    }
                }
            }
        }
    }

    /// A standby is told whom to stream from; its startup process takes it when it gets round to it.
    pub(crate) fn follow(&mut self, host: usize, upstream: Option<usize>) {
        let now = self.now;
        let soon = self.between(1, 100);
        let restores = if self.rng.u8(0..8) == 0 { self.between(100, 4000) } else { Span(0) };
        let Some(server) = &mut self.hosts[host].pg.server else { return };
        (server.upstream, server.is_slotless) = (upstream, false);
        if server.receiver.is_none() {
            server.restores_until = server.restores_until.max(now + restores);
        }
        let at = server.restores_until.max(now) + soon;
        let who = Who { host, start: server.number };
        self.queue.push(at, Event::Follow(who));
    }

    /// The startup process takes the setting.
    pub(crate) fn follows(&mut self, who: Who) {
        let Some(server) = self.server(who) else { return };
        if server.follows != server.upstream {
            server.follows = server.upstream;
            server.receiver = None;
        }
    }
}
