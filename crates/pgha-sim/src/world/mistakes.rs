//! Simulates operator errors, and how the operator corrects them.

use std::sync::Arc;

use pgha_core::decide::KnownCluster;
use pgha_core::observation::{DataDirHistory, Request};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::{Initialize, SynchronousMode, Znode};
use pgha_member::transaction::Transaction;

use crate::mistake::{Disk, DiskCopy, Mistake};
use crate::model::postgres::{Data, Life, Postgres, Server};
use crate::model::wal::Position;
use crate::model::zookeeper::{Damage, put};
use crate::time::{Span, Time};
use crate::world::{Host, World};

impl World {
    /// A mistake happens.
    pub(crate) fn mistake(&mut self, mistake: Mistake, until: Time) {
        match mistake {
            Mistake::Namesake(member, disk) => self.start_namesake(member, disk),
            Mistake::Damage(damage) => self.damage(damage),
            Mistake::WrongData(member) => self.mistake_data(member),
            Mistake::Unreadable(member) => self.hosts[member].unreadable_until = until,
            Mistake::Restored(member) => self.copy_disk(member),
            Mistake::AlterSystem(member) => self.alter_system(member),
            Mistake::Starve(Some(member)) => self.starve(member),
            Mistake::Starve(None) => (0..self.scenario.members).for_each(|member| self.starve(member)),
            Mistake::Impostor(member, copied) => {
                let copy = self.stream_of(member, self.hosts.len(), 0).map(String::from);
                self.impostor = if copied { copy } else { Some(self.names[member].to_string()) };
            }
        }
    }

    /// The operator sees what he has done, and puts it right. Says whether he is done with it.
    pub(crate) fn put_right(&mut self, mistake: Mistake) -> bool {
        match mistake {
            Mistake::Namesake(member, _) => self.stop_namesake(member),
            Mistake::Damage(Damage::Sync) => self.restore_sync(),
            Mistake::Damage(Damage::Failsafe) => self.restore_failsafe(),
            Mistake::Damage(Damage::Everything) => self.choose_leader(),
            Mistake::WrongData(member) => self.right_data(member),
            Mistake::Restored(member) => self.restore_disk(member),
            Mistake::Impostor(..) => {
                self.impostor = None;
                true
            }
            // The agent has done it long ago.
            Mistake::Damage(_) | Mistake::Unreadable(_) | Mistake::AlterSystem(_) | Mistake::Starve(_) => true,
        }
    }

    fn start_namesake(&mut self, member: usize, disk: Disk) {
        let Some(spare) = self.scenario.spare.filter(|_| self.namesake.is_none()) else { return };
        // Promises are given to a name: those to the one do not keep the other from leading. So are votes: the one may have
        // confirmed what the other has not when it is asked.
        let cluster = &self.zk.committed.cluster;
        if self.scenario.settings.synchronous_mode == SynchronousMode::Quorum
            || !cluster.failsafe.members.is_empty()
            || cluster.settings().failsafe_mode
        {
            return;
        }
        self.namesake = Some(spare);
        self.names[spare] = self.names[member].clone();
        let theirs = &self.hosts[member].pg;
        let (data, data_dir_history) = match disk {
            Disk::Empty => (None, DataDirHistory::default()),
            Disk::Copied => (theirs.data.clone(), theirs.data_dir_history),
        };
        let known = if disk == Disk::Copied { self.hosts[member].known.clone() } else { None };
        self.hosts[spare].known = known;
        let starts = self.hosts[spare].pg.starts;
        self.hosts[spare].pg = Postgres { data, data_dir_history, starts, ..Postgres::default() };
        self.power_on(spare);
    }

    fn stop_namesake(&mut self, member: usize) -> bool {
        let Some(spare) = self.namesake else { return true };
        let barred = self.scenario.nofailover;
        let others = || (0..self.scenario.members).filter(|host| barred != Some(*host));
        let whole = |host: &usize| {
            self.hosts[*host].pg.data.as_ref().is_some_and(|data| !data.damaged && data.broken.is_none())
        };
        let successor = others().find(|host| *host == member && whole(host)).or_else(|| others().find(whole));
        let leads = self.zk.committed.leader.is_some_and(|(leader, _)| leader == spare);
        if leads && successor.is_none() && others().any(|host| host != member) {
            // Somebody has to have a copy of what it serves first.
            return false;
        }
        self.power_off(spare);
        let serves = |host: usize| self.hosts[host].pg.server.as_ref().is_some_and(Server::writable);
        if self.zk.committed.leader.is_some_and(|(leader, _)| leader != spare && serves(leader)) {
            self.namesake = None;
            return true;
        }
        // It may have led, and what it began is nowhere else: the others would wait for it for ever.
        self.fail_over_to(successor.unwrap_or(member));
        false
    }

    /// `pghactl failover`, unless that request stands. It replaces a switchover to the same member, which needs a leader.
    fn fail_over_to(&mut self, member: usize) {
        let candidate = self.names[member].clone();
        let request = &self.zk.committed.cluster.failover;
        if request.leader.is_some() || request.member.as_ref() != Some(&candidate) {
            self.say(|_| format!("an operator chooses {candidate}"));
            self.ask_for_leader(None, Some(candidate), None);
        }
    }

    fn damage(&mut self, damage: Damage) {
        let Some(write) = damage.done_to(&self.zk.committed).filter(|_| self.commits()) else { return };
        if matches!(damage, Damage::Subtree | Damage::Timelines | Damage::Everything) {
            let history = &self.zk.committed.cluster.history;
            let known = history.reserved.unwrap_or(Timeline(0)).max(history.timeline());
            self.aside.forgotten = self.aside.forgotten.max(known);
        }
        if damage == Damage::Everything {
            // A disk that lost its power while the agent wrote may hold garbage..
            let now = self.now.0;
            let is_torn = |(number, host): &(usize, &mut Host)| !host.on && (now + *number as u64).is_multiple_of(4);
            for (_, host) in self.hosts.iter_mut().enumerate().filter(is_torn) {
                host.known = host.known.take().map(|_| KnownCluster::default());
            }
        }
        let tree = &self.zk.committed;
        let data = |znode: Znode| tree.get(&znode).map(|stored| stored.data.clone());
        if damage == Damage::Sync && !tree.cluster.sync.unreadable {
            self.aside.sync = data(Znode::Sync);
        }
        if damage == Damage::Failsafe && !tree.cluster.failsafe.unreadable {
            self.aside.failsafe = data(Znode::Failsafe);
        }
        self.operate(&write);
    }

    /// As long as nobody has written another record, that which was there is still true.
    fn restore_sync(&mut self) -> bool {
        let unreadable = self.zk.committed.cluster.sync.unreadable;
        let record = self.aside.sync.clone().filter(|_| unreadable);
        self.restored(Znode::Sync, record)
    }

    fn restore_failsafe(&mut self) -> bool {
        let unreadable = self.zk.committed.cluster.failsafe.unreadable;
        let record = self.aside.failsafe.clone().filter(|_| unreadable);
        self.restored(Znode::Failsafe, record)
    }

    /// Whether all is in order again, be it that nothing had to be put right.
    fn restored(&mut self, znode: Znode, record: Option<Arc<[u8]>>) -> bool {
        record.is_none_or(|record| self.operate(&Transaction::of([put(znode, record)])))
    }

    /// Where the members cannot tell who led last, somebody has to: he takes the one that has most, of those that run.
    fn choose_leader(&mut self) -> bool {
        const PATIENCE: Span = Span::secs(30);
        let tree = &self.zk.committed;
        if tree.leader.is_some() || matches!(tree.cluster.initialize, Initialize::Done(_)) {
            return matches!(tree.cluster.initialize, Initialize::Done(_));
        }
        if self.vacant_since.is_none_or(|since| self.now.since(since) < PATIENCE) {
            return false;
        }
        // `pghactl failover` refuses while a primary serves in failsafe mode, and that one leads again once it can.
        if self.hosts.iter().any(|host| host.pg.server.as_ref().is_some_and(Server::writable)) {
            return false;
        }
        let runs = |host: &usize| self.hosts[*host].pg.server.as_ref().is_some_and(|it| it.life == Life::Running);
        let place = |host: &usize| {
            let data = self.hosts[*host].pg.data.as_ref()?;
            let has_last_version = self.upgrades.archived.and(self.upgrades.current) == Some(data.system);
            Some((has_last_version, self.wal.timeline(data.at.branch), data.at.lsn))
        };
        let said = |host: &usize| tree.cluster.members.get(&self.names[*host]);
        let may = |host: &usize| said(host).is_some_and(|member| member.can_lead && member.timeline.is_some());
        if let Some(furthest) = (0..self.scenario.members).filter(runs).filter(may).max_by_key(place) {
            self.fail_over_to(furthest);
        }
        false
    }

    fn copy_disk(&mut self, member: usize) {
        let pg = &self.hosts[member].pg;
        if self.aside.copy.is_none() && pg.server.as_ref().is_some_and(|server| !server.primary) {
            self.aside.copy =
                Some(DiskCopy { member, data: pg.data.clone(), data_dir_history: pg.data_dir_history, off: None });
        }
    }

    /// It takes a while. Not done to a member that has led meanwhile, which would lack what only it had, nor with a copy that is
    /// hardly older than the data: nobody can tell what was confirmed since the leader's last renewal.
    fn restore_disk(&mut self, member: usize) -> bool {
        let Some(copy) = self.aside.copy.take_if(|copy| copy.member == member) else { return true };
        let pg = &self.hosts[member].pg;
        let cluster = &self.zk.committed.cluster;
        let leads = cluster.epoch.leader.as_ref() == Some(&self.names[member]);
        let led =
            leads || copy.data_dir_history != pg.data_dir_history || pg.server.as_ref().is_some_and(|it| it.primary);
        let lacks = |at: Position| cluster.lacks(&self.names[member], self.wal.timeline(at.branch), Lsn(at.lsn), 0);
        let confirmed = copy.data.as_ref().and_then(|data| lacks(data.at));
        let older = confirmed.is_some();
        // All that it has confirmed, in the end.
        let known = confirmed.is_some_and(|known| pg.data.as_ref().is_none_or(|data| data.at.lsn <= known.0));
        match copy.off {
            None if led || !older => true,
            None => {
                self.power_off(member);
                self.aside.copy = Some(DiskCopy { off: Some(self.now), ..copy });
                false
            }
            Some(since) if self.now.since(since) < Span::millis(2 * self.timing.ttl.0) => {
                self.aside.copy = Some(copy);
                false
            }
            Some(_) => {
                if !led && known {
                    self.hosts[member].pg.data = copy.data;
                }
                self.power_on(member);
                true
            }
        }
    }

    fn mistake_data(&mut self, member: usize) {
        // Before the cluster is made any data is right.
        let made = matches!(self.zk.committed.cluster.initialize, Initialize::Done(_));
        if !made || self.aside.data.is_some() {
            return;
        }
        let wrong = Data::initdb(self.wal.initdb(member), &self.wal);
        self.power_off(member);
        self.aside.data = Some((member, self.hosts[member].pg.data.replace(wrong)));
        self.power_on(member);
    }

    /// Where another leads, a fresh copy does it, too.
    fn right_data(&mut self, member: usize) -> bool {
        let system = self.hosts[member].pg.data.as_ref().map(|data| data.system);
        let Some((_, right)) = self.aside.data.take_if(|(whose, _)| *whose == member) else { return true };
        if system.is_some_and(|system| self.zk.committed.cluster.initialize == Initialize::Done(system)) {
            return true;
        }
        let led = self.zk.committed.leader.is_some_and(|(leader, _)| leader != member);
        if led && member.is_multiple_of(2) {
            self.aside.data = Some((member, right));
            self.request(member, Request::Reinitialize);
            return false;
        }
        self.power_off(member);
        self.hosts[member].pg.data = right;
        self.power_on(member);
        true
    }
}
