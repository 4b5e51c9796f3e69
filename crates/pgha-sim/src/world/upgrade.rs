//! Simulates the operator and the installer of a major upgrade.

use pgha_core::observation::{Cluster, Request, UpgradeStage};
use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::SystemId;
use pgha_core::types::time::Millis;
use pgha_core::wire::{Identity, UpgradePhase, UpgradePlan, UpgradeRequest};

use super::state::World;
use crate::event::Event;
use crate::invariant;
use crate::model::postgres::Staging;
use crate::model::upgrade::Attempt;
use crate::scenario::{Fault, Moment, UpgradeFault, UpgradeOrder};
use crate::time::Span;

impl World {
    pub(super) fn order_upgrade(&mut self, order: UpgradeOrder) {
        let request = match order {
            UpgradeOrder::Begin => self.stage_upgrade().map(UpgradeRequest::Begin),
            UpgradeOrder::Cancel => Some(UpgradeRequest::Cancel),
            UpgradeOrder::Revert => Some(UpgradeRequest::Revert),
            UpgradeOrder::Finish => Some(UpgradeRequest::Finish),
        };
        let before = self.zk.committed.clone();
        let Some(Ok((record, write))) = request.map(|it| pgha_member::upgrade::request(it, &before.documents)) else {
            return;
        };
        if self.operate(&write) {
            if let Some(attempt) = self.upgrades.attempts.get_mut(&record.plan.to.system_id) {
                attempt.is_given_up |= order == UpgradeOrder::Revert;
            }
            self.upgrade_written(before.leader.map_or(0, |(leader, _)| leader), &before.cluster);
        }
    }

    fn installer_reaches(&self, host: usize) -> bool {
        self.has_live_agent(host) && self.announced_by(host).is_some()
    }

    fn can_stage(&self, host: usize) -> bool {
        let pg = &self.hosts[host].pg;
        self.installer_reaches(host) && pg.stage().is_none_or(|it| it == UpgradeStage::Staged) && !pg.has_new_version
    }

    fn stage_upgrade(&mut self) -> Option<UpgradePlan> {
        let (tree, primary) = (self.zk.committed.clone(), self.offered_primary()?);
        let from = tree.documents.system_id?;
        if !self.can_stage(primary) || tree.cluster.upgrade.as_ref().is_some_and(|it| !it.phase.is_over()) {
            return None;
        }
        if self.upgrades.archived.is_none() {
            self.upgrades.archived = Some(from);
            self.later(Span::secs(10), Event::UpgradeInstaller);
        }
        let branch = self.wal.initdb(primary).branch;
        let to = self.wal.branch(branch).system;
        self.upgrades.attempts.insert(to, Attempt { from, branch, origin: None, is_given_up: false });
        let mut standbys = Vec::new();
        for host in 0..self.scenario.members {
            if self.can_stage(host) {
                let pg = &mut self.hosts[host].pg;
                pg.upgrade = Some(Staging::new(from, to));
                let streams = pg.server.as_ref().is_some_and(|server| server.receiver.is_some());
                standbys.extend(streams.then(|| self.names[host].clone()));
            }
        }
        self.rng.shuffle(&mut standbys);
        let reserve = if self.rng.u8(..5) == 0 { None } else { standbys.pop() };
        Some(UpgradePlan {
            from: Identity { version: PgVersion::V15, system_id: from },
            to: Identity { version: PgVersion::V16, system_id: to },
            primary: self.names[primary].clone(),
            standbys: standbys.into_iter().collect(),
            reserve,
            time_limit: Millis::from_secs(self.rng.u64(10..40)),
            force: self.rng.bool(),
        })
    }

    /// `host` has just written to ZooKeeper.
    pub(super) fn upgrade_written(&mut self, host: usize, before: &Cluster) {
        let tree = self.zk.committed.clone();
        if let Some(next) = tree.documents.system_id
            && let Some(last) = self.upgrades.current.replace(next).filter(|last| *last != next)
            && !self.upgrades.attempts.is_empty()
        {
            invariant::upgrade::check_change(self, host, last, next);
        }
        let phase = |cluster: &Cluster| cluster.upgrade.as_ref().map(|record| record.phase);
        let Some(next) = phase(&tree.cluster).filter(|next| phase(before) != Some(*next)) else { return };
        self.reached.mark(match next {
            UpgradePhase::Released => "upgrade released",
            UpgradePhase::Canceled => "upgrade canceled",
            UpgradePhase::Reverted => "upgrade reverted",
            _ => "upgrade advanced",
        });
        // Two faults may meet in one phase.
        self.spring(Moment::Upgrade(next), host);
        self.spring(Moment::Upgrade(next), host);
    }

    /// Once either version serves, the installer moves the archive to it and attends to the members that were away.
    pub(super) fn run_upgrade_installer(&mut self) {
        let again = self.between(1000, 20_000);
        self.later(again, Event::UpgradeInstaller);
        let Some(current) = self.offered_primary().and(self.zk.committed.documents.system_id) else { return };
        if let Some(last) = self.upgrades.archived.replace(current).filter(|last| *last != current) {
            let next = self.upgrades.other_archives.remove(&current).unwrap_or_default();
            self.upgrades.other_archives.insert(last, std::mem::replace(&mut self.archive, next));
        }
        if self.faults_over {
            self.order_upgrade(UpgradeOrder::Finish);
        }
        for host in 0..self.scenario.members {
            if self.installer_reaches(host) {
                self.attend_to(host, current);
            }
        }
    }

    fn attend_to(&mut self, host: usize, current: SystemId) {
        let record = self.zk.committed.cluster.upgrade.as_ref().map(|it| (it.plan.to.system_id, it.phase));
        let attempt = self.upgrades.attempts.get(&current).filter(|_| self.can_stage(host));
        let pg = &mut self.hosts[host].pg;
        let staged = pg.upgrade.as_ref().map(|it| it.to);
        if let Some(attempt) = attempt.filter(|_| staged != Some(current)) {
            pg.upgrade = Some(Staging::new(attempt.from, current));
        } else if pg.stage() == Some(UpgradeStage::Open) && record == staged.zip(Some(UpgradePhase::Finished)) {
            pg.upgrade = None;
        } else if pg.has_new_version
            && record.map(|(to, _)| to) != staged
            && pg.data.as_ref().map_or(!self.upgrades.is_new(current), |data| data.system != current)
        {
            // No record says that its commits were given up.
            self.request(host, Request::Reinitialize);
        }
    }

    /// Whether this fault lasts now.
    pub(crate) fn upgrade_suffers(&self, fault: UpgradeFault) -> bool {
        let mut planned = self.scenario.faults.iter().filter(|it| it.fault == Fault::UpgradeFails(fault));
        planned.any(|it| (it.at..it.at + it.lasts).contains(&self.now))
    }
}
