//! Simulates PostgreSQL's own work on failover slots: the slot sync worker, and `synchronized_standby_slots`.

use std::collections::BTreeSet;

use pgha_core::types::name::SlotName;

use crate::model::postgres::Server;
use crate::world::World;

impl World {
    /// The agent rewrites the file with both settings, and reloads.
    pub(crate) fn configure_failover_slots(&mut self, host: usize, sync_enabled: bool, awaited: BTreeSet<SlotName>) {
        if let Some(data) = &mut self.hosts[host].pg.data {
            (data.slots.sync_enabled, data.slots.awaited) = (sync_enabled, awaited);
        }
    }

    /// Before it starts a standby, the agent hands its failover slots to the slot sync worker, if that can run.
    pub(crate) fn prepare_failover_slots(&mut self, host: usize) {
        let member = self.member(host);
        let can_synchronize = !self.is_standby_site()
            && self.scenario.nostream != Some(member)
            && self.scenario.relayed(member).is_none();
        if let Some(data) = &mut self.hosts[host].pg.data {
            data.slots.mark_synced(can_synchronize);
        }
    }

    /// One cycle of the slot sync worker of each standby that streams from a primary.
    pub(crate) fn synchronize_slots(&mut self) {
        for host in 0..self.hosts.len() {
            let pg = &self.hosts[host].pg;
            let (Some(data), Some(server)) = (&pg.data, &pg.server) else { continue };
            let Some((upstream, _)) = server.receiver.filter(|_| data.slots.sync_enabled) else { continue };
            // The agent turns the worker off in a standby cluster.
            let Some(theirs) = self.hosts.get(upstream).map(|it| &it.pg) else { continue };
            let is_reachable =
                self.network.talks(host, upstream) && theirs.server.as_ref().is_some_and(Server::writable);
            let Some(remote) = theirs.data.as_ref().filter(|_| is_reachable).map(|it| it.slots.clone()) else {
                continue;
            };
            if let Some(data) = &mut self.hosts[host].pg.data {
                data.slots.synchronize(&remote, data.kept..=data.at.lsn);
            }
        }
    }
}
