//! The list of background checks. A new check is a file in this folder, a field here, and a line in [`Monitors::findings`].

use std::io;
use std::sync::Arc;

use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::{Dcs, Observation};
use pgha_core::wire::{ClusterConfig, Initialize, UpgradePhase};
use pgha_member::decode::Documents;
use pgha_postgres::client::heartbeat::Heartbeat;

use super::archive_backlog::ArchiveBacklog;
use super::archive_conflicts::ArchiveConflicts;
use super::archive_timeout::ArchiveWait;
use super::backup_restartpoint::BackupRestartpoint;
use super::backups::BackupWatch;
use super::databases::Databases;
use super::disk::DiskProbe;
use super::disturbances::watch::DisturbanceWatch;
use super::failovers::FailoverWatch;
use super::logins::Logins;
use super::pooler_defaults::DefaultsWatch;
use super::pooler_sizes::SizeWatch;
use super::poolers::PoolerWatch;
use super::ports::PortWatch;
use super::prewarm;
use super::readiness::Readiness;
use super::replication::LogWatcher;
use super::restore_tests::RestoreTests;
use super::slot_consumers::ConsumerWatch;
use super::standby_site::StandbySiteWatch;
use super::stray_timelines::TimelineWatch;
use super::workload::Workload;
use super::writable_paths::WritablePaths;
use super::zookeeper_leader::ZooKeeperLeader;
use crate::context::Context;
use crate::state::virtual_ip::VirtualIpWatch;

/// The background checks of one agent. The HA loop polls the public ones itself.
pub(crate) struct Monitors {
    pub(crate) archive_backlog: Option<ArchiveBacklog>,
    pub(crate) archive_wait: ArchiveWait,
    pub(crate) disk: DiskProbe,
    pub(crate) disturbances: DisturbanceWatch,
    pub(crate) logins: Logins,
    pub(crate) ports: PortWatch,
    pub(crate) replication: LogWatcher,
    pub(crate) stray_timelines: TimelineWatch,
    pub(crate) zookeeper_leader: ZooKeeperLeader,
    archive_conflicts: ArchiveConflicts,
    backup_restartpoint: BackupRestartpoint,
    backups: BackupWatch,
    databases: Databases,
    failovers: FailoverWatch,
    pooler_defaults: DefaultsWatch,
    pooler_sizes: SizeWatch,
    poolers: PoolerWatch,
    readiness: Readiness,
    restore_tests: RestoreTests,
    slot_consumers: ConsumerWatch,
    standby_site: StandbySiteWatch,
    virtual_ip: VirtualIpWatch,
    workload: Workload,
    writable_paths: WritablePaths,
}

impl Monitors {
    /// Starts the checks that have a thread of their own. The others start when they are first polled.
    pub(crate) fn start(context: &Arc<Context>) -> io::Result<Self> {
        context.fitness.clone().start(context.config.clone())?;
        context.hooks.clone().start(&context.file, &context.config.run_dir)?;
        prewarm::start(context)?;
        Ok(Self {
            archive_backlog: None,
            archive_wait: ArchiveWait::new(),
            disk: DiskProbe::begin(&context.config, context.measurements.clone())?,
            disturbances: DisturbanceWatch::start(context)?,
            logins: Logins::default(),
            ports: PortWatch::default(),
            replication: LogWatcher::default(),
            stray_timelines: TimelineWatch::default(),
            zookeeper_leader: ZooKeeperLeader::resume(context),
            archive_conflicts: ArchiveConflicts::default(),
            backup_restartpoint: BackupRestartpoint::default(),
            backups: BackupWatch::default(),
            databases: Databases::default(),
            failovers: FailoverWatch::default(),
            pooler_defaults: DefaultsWatch::default(),
            pooler_sizes: SizeWatch::default(),
            poolers: PoolerWatch::default(),
            readiness: Readiness::start(context)?,
            restore_tests: RestoreTests::default(),
            slot_consumers: ConsumerWatch::default(),
            standby_site: StandbySiteWatch::default(),
            virtual_ip: VirtualIpWatch::default(),
            workload: Workload::start(context)?,
            writable_paths: WritablePaths::default(),
        })
    }

    /// Starts the checks that are due, and returns the latest findings. `has_lease`: this is the primary, with a valid lease.
    pub(crate) fn findings(
        &mut self,
        context: &Arc<Context>,
        (observation, heartbeat, documents): (&Observation, Option<&Heartbeat>, &Documents),
        config: Option<&ClusterConfig>,
        has_lease: bool,
    ) -> Vec<Finding> {
        let is_requested = !documents.failover.is_empty()
            || documents.upgrade.as_ref().is_some_and(|it| it.phase == UpgradePhase::Reverting);
        if self.failovers.observe(&context.config.name, documents.leader.as_ref(), is_requested) {
            context.measurements.count_failover();
        }
        self.backup_restartpoint.poll(context, heartbeat);
        // Roles are repaired only under a valid lease, and not before the first leader has created them.
        let is_new = matches!(&observation.dcs, Dcs::Seen(it) if !matches!(it.initialize, Initialize::Done(_)));
        let is_full = observation.places.is_some_and(|places| places.is_full());
        let serves_rewind = matches!(&observation.dcs, Dcs::Seen(it) if it.members.values().any(|it| it.is_rewinding));
        let mut found = self.readiness.exchange(has_lease && !is_new, is_full, serves_rewind);
        found.extend(self.archive_conflicts.poll(context, observation, heartbeat));
        found.extend(self.backups.poll(context, observation));
        found.extend(self.databases.poll(context, observation));
        found.extend(context.hooks.findings());
        self.pooler_defaults.poll(context, observation, has_lease);
        self.pooler_sizes.poll(context, has_lease);
        found.extend(self.poolers.poll(context, observation, has_lease));
        prewarm::poll(context, observation, documents, config, has_lease);
        found.extend(self.restore_tests.poll(context, observation, documents));
        found.extend(self.slot_consumers.poll(context, observation, heartbeat, config));
        found.extend(self.standby_site.poll(observation, documents));
        found.extend(self.zookeeper_leader.finding(observation));
        let is_standby_leader =
            documents.mode().is_standby() && documents.leader.as_ref() == Some(&context.config.name);
        found.extend(self.virtual_ip.poll(&context.virtual_ip, observation.now, has_lease || is_standby_leader));
        found.extend(self.workload.exchange(context, observation, documents, has_lease));
        found.extend(self.writable_paths.poll(context, observation.now));
        found
    }
}
