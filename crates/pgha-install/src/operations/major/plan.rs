//! Derives the steps that are left from the state of the hosts. No I/O.

use std::collections::BTreeMap;

use pgha_core::postgres::version::PgVersion;
use pgha_core::upgrade::UpgradeState;
use pgha_core::wire::{UpgradePhase, UpgradeRecord};

use crate::engine::workflow::{Evidence, Step};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::output::event::{Failure, refusal};
use crate::roles::postgres::upgrade_state;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    Rehearse,
    Upgrade,
    Back,
    Finish,
}

impl Goal {
    /// The verb's name in the hosts' run log.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Rehearse => "upgrade --major --rehearse",
            Self::Upgrade => "upgrade --major",
            Self::Back => "upgrade --major --back",
            Self::Finish => "upgrade --major --finish",
        }
    }
}

/// Each task can be repeated, so only the hosts' state decides which are left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Packages,
    Rehearse,
    Stage,
    Switch,
    Revert,
    Archive,
    Configure,
    Backup,
    Aftercare,
    AwaitBackup,
    Finish,
    Members,
    Clean,
    Verify,
}

impl Task {
    pub(crate) fn step(self) -> Step<Self> {
        let name = match self {
            Self::Packages => "install the new version's packages",
            Self::Rehearse => "rehearse on a side copy",
            Self::Stage => "stage the members",
            Self::Switch => "switch to the new version",
            Self::Revert => "promote the reserve standby",
            Self::Archive => "upgrade the archive",
            Self::Configure => "configure the members",
            Self::Backup => "start a full backup",
            Self::Aftercare => "update extensions and statistics",
            Self::AwaitBackup => "wait for a backup of this version",
            Self::Finish => "give up the way back",
            Self::Members => "wait for the standbys",
            Self::Clean => "remove the other version's data",
            Self::Verify => "verify the cluster",
        };
        Step::new(name, self, Evidence::Incomplete)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Situation {
    /// The inventory's version.
    pub(super) wanted: PgVersion,
    /// The cluster's version.
    pub(crate) running: PgVersion,
    pub(crate) record: Option<UpgradeRecord>,
    /// Whether the manifests of all reachable hosts have the cluster's version.
    pub(super) is_configured: bool,
    /// What is staged on the reachable members.
    pub(crate) states: Vec<UpgradeState>,
}

impl Situation {
    pub(crate) fn of(wanted: PgVersion, record: Option<UpgradeRecord>, all: &BTreeMap<String, Facts>) -> Self {
        let installed = || all.values().filter_map(Manifest::of).map(|it| it.postgres);
        // ZooKeeper may have lost the record.
        let of_leader = all.values().filter(|it| it.is_leader()).find_map(upgrade_state::of);
        let current = record.as_ref().map(UpgradeRecord::current).or(of_leader.map(|it| it.active().identity));
        let running = current.map(|it| it.version).or_else(|| installed().max()).unwrap_or(wanted);
        let states = all.values().filter_map(upgrade_state::of).collect();
        Self { wanted, running, record, is_configured: installed().all(|it| it == running), states }
    }

    pub(crate) fn tasks(&self, goal: Goal) -> Result<Vec<Task>, Failure> {
        match goal {
            Goal::Rehearse => self.require_new_attempt().map(|()| vec![Task::Packages, Task::Rehearse]),
            Goal::Upgrade => self.upgrade(),
            Goal::Back => self.back(),
            Goal::Finish => self.finish(),
        }
    }

    fn pending(&self) -> Option<&UpgradeRecord> {
        self.record.as_ref().filter(|it| !it.phase.is_over())
    }

    fn upgrade(&self) -> Result<Vec<Task>, Failure> {
        use Task::{Aftercare, Archive, Backup, Configure, Members, Packages, Rehearse, Stage, Switch, Verify};
        let rest = [Archive, Configure, Backup, Aftercare, Members, Verify, Task::AwaitBackup];
        let is_left_over =
            self.running == self.wanted && self.states.iter().any(|it| it.to.identity.version == self.wanted);
        let lags = self.running == self.wanted && !self.is_configured;
        if is_left_over || lags || self.pending().is_some_and(|it| it.plan.to.version == self.wanted) {
            return Ok(rest.to_vec());
        }
        self.require_new_attempt()?;
        Ok([Packages, Rehearse, Stage, Switch].into_iter().chain(rest).collect())
    }

    fn require_new_attempt(&self) -> Result<(), Failure> {
        let Self { wanted, running, .. } = *self;
        if let Some(UpgradeRecord { plan, .. }) = self.pending() {
            let (from, to) = (plan.from.version, plan.to.version);
            let hint = format!(
                "run `upgrade --major --finish` with `postgres = {to}` in the inventory, or --back with {from}"
            );
            return Err(refusal(format!("the upgrade to PostgreSQL {to} is not finished"), hint));
        }
        if wanted <= running {
            let cause = format!("the cluster runs PostgreSQL {running}, and the inventory specifies {wanted}");
            return Err(refusal(cause, "set `postgres` in [cluster] to a higher version"));
        }
        // Staging would delete the commits that a revert has kept.
        let served = self.record.as_ref().filter(|it| it.released).map(|it| it.plan.to);
        let is_kept = |it: &UpgradeState| Some(it.to.identity) == served || it.from.identity.version != running;
        if !self.is_configured || self.states.iter().any(is_kept) {
            let hint = format!("run `upgrade --major --finish` with `postgres = {running}` in the inventory first");
            return Err(refusal("the previous upgrade is not finished on all hosts", hint));
        }
        Ok(())
    }

    fn back(&self) -> Result<Vec<Task>, Failure> {
        use UpgradePhase::{Released, Reverted, Reverting, Starting};
        const CLONE: &str = "a clone from the old version's backups is the only way back \
                             (docs/guides/backup-and-restore.md#clone-a-cluster)";
        let Some(record) = self.record.as_ref().filter(|it| it.phase != UpgradePhase::Canceled) else {
            return Err(refusal("there is no major upgrade to revert", "see docs/guides/major-upgrade.md"));
        };
        match record.phase {
            Starting | Released | Reverting | Reverted if record.plan.reserve.is_some() => {}
            phase if phase.is_cancelable() => {
                return Err(refusal(
                    format!("the upgrade is {phase}"),
                    "run the same command when the new version serves",
                ));
            }
            _ => return Err(refusal("the cluster has no reserve standby", CLONE)),
        }
        self.require_inventory(record.plan.from.version)?;
        let revert = (record.phase != Reverted).then_some(Task::Revert);
        Ok(revert
            .into_iter()
            .chain([Task::Archive, Task::Configure, Task::Members, Task::Verify, Task::Backup, Task::AwaitBackup])
            .collect())
    }

    fn finish(&self) -> Result<Vec<Task>, Failure> {
        if self.record.is_none() && self.states.is_empty() {
            return Err(refusal("there is no major upgrade to finish", "see docs/guides/major-upgrade.md"));
        }
        self.require_inventory(self.running)?;
        let has_returned = self
            .record
            .as_ref()
            .is_some_and(|it| it.revert || it.phase == UpgradePhase::Reverting || it.phase == UpgradePhase::Reverted);
        if !self.is_configured || self.pending().is_some_and(|it| it.phase != UpgradePhase::Released || it.revert) {
            let verb = if has_returned { Goal::Back } else { Goal::Upgrade }.verb();
            return Err(refusal(format!("`{verb}` has not completed on all hosts"), "run it again first"));
        }
        let finish = self.pending().map(|_| Task::Finish);
        Ok([Task::AwaitBackup].into_iter().chain(finish).chain([Task::Members, Task::Clean, Task::Verify]).collect())
    }

    fn require_inventory(&self, version: PgVersion) -> Result<(), Failure> {
        if self.wanted == version {
            return Ok(());
        }
        Err(refusal(
            format!(
                "the inventory specifies PostgreSQL {}, but this command leaves the cluster on {version}",
                self.wanted
            ),
            format!("set `postgres = {version}` in [cluster], and name that version's extensions in postgres.packages"),
        ))
    }
}
