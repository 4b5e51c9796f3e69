//! The state that the HA loop keeps between iterations, and how a new agent restores it.

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::Arc;

use pgha_core::decide::wal_retention::WalRetention;
use pgha_core::decide::{LeaderMemory, Memory};
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::types::time::Instant;
use pgha_core::wire::rest::SiteStatus;
use pgha_host::clock;
use pgha_host::lease_file::LeaseFile;
use pgha_member::decode::Decoder;
use pgha_member::journal::Recorder;
use pgha_member::member::Member;
use pgha_member::schedule::Schedule;
use pgha_postgres::requeue::gap::ArchiveGaps;
use pgha_tasks::major::warm_up::WarmUpTask;
use tokio::sync::{Notify, watch};

use super::copy_promotion::CopyPromoter;
use super::inherited_slots::InheritedSlots;
use super::postgres_exit::Exits;
use super::snapshot::{FailedJob, StatusSnapshot};
use super::{config_writer, member_settings, observed, probe, promotion_timing, reload, settings, slots, state_writer};
use crate::context::Context;
use crate::dcs::ZooKeeper;
use crate::fencing::lease_record::Inherited;
use crate::fencing::watchdog::Watchdog;
use crate::jobs::Job;
use crate::journal::Journal;
use crate::monitors::registry::Monitors;
use crate::site::lag::LagTracker;
use crate::site::monitor::SiteMonitor;
use crate::system::keepalive::Keepalive;

/// Three quarters of the default `wal_keep_size`, which does not count the current segment.
const COVERED_BACKLOG: u64 = 48 << 20;

/// The state of the HA loop between two iterations.
pub(crate) struct Agent {
    pub(super) context: Arc<Context>,
    /// See [`crate::system::boot::Boot::mark`].
    pub(super) boot: String,
    pub(super) member: Member,
    pub(super) journal: Journal,
    pub(super) recorder: Recorder,
    pub(super) zookeeper: ZooKeeper,
    pub(super) decoder: Decoder,
    pub(super) known: observed::ClusterCache,
    pub(super) dcs_seen: Option<Instant>,
    pub(super) probe: probe::PostgresProbe,
    pub(super) lease_file: LeaseFile,
    pub(super) watchdog: Watchdog,
    pub(super) job: Option<Job>,
    /// Calls off the latest stop, with the cause.
    pub(super) call_off: Option<tokio::sync::oneshot::Sender<String>>,
    pub(super) copy_promoter: Option<CopyPromoter>,
    pub(super) warm_up: Option<WarmUpTask>,
    pub(super) config_writer: config_writer::ConfigWriter,
    pub(super) state_writer: state_writer::StateWriter,
    /// The last job that failed, unless a job of that kind has succeeded since.
    pub(super) failed_job: Option<Arc<FailedJob>>,
    pub(super) schedule: Schedule,
    pub(super) reload: bool,
    pub(super) wake: Arc<Notify>,
    pub(super) publisher: watch::Sender<Arc<StatusSnapshot>>,
    pub(super) reason: Option<(Reason, jiff::Timestamp)>,
    pub(super) promotion_timer: promotion_timing::PromotionTimer,
    pub(super) findings: Arc<BTreeMap<Finding, jiff::Timestamp>>,
    pub(super) complained: Vec<String>,
    /// The outcome of the last query of the other members, so that it is logged only once per reason.
    pub(super) peers_logged: Option<String>,
    pub(super) removal: Option<tokio::task::JoinHandle<()>>,
    pub(super) gaps: ArchiveGaps,
    pub(super) wal_retention: WalRetention,
    pub(super) settings_tracker: settings::SettingsTracker,
    pub(super) monitors: Monitors,
    pub(super) site_monitor: SiteMonitor,
    pub(super) site_lag: LagTracker,
    pub(super) freeing_slot: Option<tokio::task::JoinHandle<()>>,
    pub(super) site_status: Option<SiteStatus>,
    pub(super) configuration: reload::Configuration,
    /// The next reload is sent even if the agent's files have not changed.
    pub(super) force_reload: bool,
    /// When overridden settings were last restored.
    pub(super) restored: Option<Instant>,
    pub(super) slots: slots::SlotWork,
    pub(super) inherited_slots: InheritedSlots,
    pub(super) reading: Option<tokio::task::JoinHandle<()>>,
    pub(super) exits: Exits,
    /// The errors of recent iterations, so that each is logged only once.
    pub(super) failed: BTreeMap<&'static str, String>,
    pub(super) keepalive: Keepalive,
    /// An error occurred in this iteration.
    pub(super) troubled: bool,
}

impl Agent {
    /// `watchdog` is the descriptor that the previous agent left with systemd.
    pub(crate) fn new(
        context: Arc<Context>,
        watchdog: Option<RawFd>,
    ) -> std::io::Result<(Self, watch::Receiver<Arc<StatusSnapshot>>)> {
        let config = &context.config;
        let timing = config.timing();
        let wake = Arc::new(Notify::new());
        let lease_file = LeaseFile::in_dir(&config.run_dir);
        // An agent that was restarted finds the lease that its predecessor left.
        let inherited = inherited(&lease_file);
        let usual = Lease::watchdog_usually(&timing);
        let mut watchdog = Watchdog::new(config.watchdog.mode, config.watchdog.device.clone(), usual, watchdog);
        if inherited.has_lost_postgres(&config.postgres.data_dir) {
            // The first observation waits for ZooKeeper, and the host could be reset meanwhile. Starting a primary arms
            // it again.
            watchdog.disarm();
        }
        let Inherited { lease, electorate, addresses, .. } = inherited;
        let (publisher, published) = watch::channel(Arc::new(StatusSnapshot::new(config, lease)));
        let settings = member_settings::settings(config, &context.reloadable.current().settings);
        // The saved settings apply if the `config` znode cannot be parsed.
        let mut decoder = Decoder::remembering(state_writer::kept_config(&config.state_dir));
        let memory = Memory {
            leading: LeaderMemory { electorate, ..LeaderMemory::default() },
            held: decoder.config().is_some_and(|config| config.settings().pause),
            known: state_writer::known_cluster(&config.state_dir),
            ..Memory::default()
        };
        let (origin, has_site) = (config.bootstrap.origin, context.conf.has_site());
        let site = memory.known.as_ref().and_then(|known| state_writer::known_site(known, origin, has_site));
        decoder.remember_site(origin, site);
        if let Some(known) = &memory.known {
            decoder.remember_cluster();
            decoder.remember_slots(known.logical_slots.clone());
        }
        let member = Member::new(settings, member_settings::first_settings(&context), memory, lease);
        let zookeeper =
            ZooKeeper::new(config, context.reloadable.current().certificates.ensemble.clone(), wake.clone());
        context.requests.get_or_init(|| zookeeper.request_log());
        let agent = Self {
            boot: context.promises.boot().mark(),
            journal: Journal::open(config, &member),
            recorder: Recorder::default(),
            member,
            zookeeper,
            dcs_seen: None,
            site_monitor: SiteMonitor::new(wake.clone()),
            site_lag: LagTracker::default(),
            site_status: None,
            freeing_slot: None,
            probe: probe::PostgresProbe::new(&context, &wake),
            lease_file,
            watchdog,
            job: None,
            call_off: None,
            copy_promoter: None,
            warm_up: None,
            config_writer: config_writer::ConfigWriter::new(&context, &wake),
            state_writer: state_writer::StateWriter::default(),
            failed_job: None,
            schedule: Schedule::default(),
            reload: false,
            known: observed::ClusterCache {
                config: Arc::new(decoder.config().cloned()),
                addresses,
                ..observed::ClusterCache::default()
            },
            decoder,
            wake,
            publisher,
            reason: None,
            promotion_timer: promotion_timing::PromotionTimer::default(),
            peers_logged: None,
            findings: Arc::default(),
            complained: Vec::new(),
            removal: None,
            gaps: ArchiveGaps::open(&context.instance),
            wal_retention: WalRetention::new(COVERED_BACKLOG),
            settings_tracker: settings::SettingsTracker::new(),
            monitors: Monitors::start(&context)?,
            configuration: reload::Configuration::default(),
            // The certificates may have changed while PostgreSQL ran without an agent.
            force_reload: true,
            restored: None,
            slots: slots::SlotWork::default(),
            inherited_slots: InheritedSlots::default(),
            reading: None,
            exits: Exits::default(),
            failed: BTreeMap::new(),
            keepalive: Keepalive::to(std::env::var_os("NOTIFY_SOCKET")),
            troubled: false,
            context,
        };
        Ok((agent, published))
    }

    pub(super) fn send_keepalive(&mut self) {
        self.keepalive.give(self.member.lease(), &self.member.settings().timing);
    }
}

/// What the previous agent left in the lease file.
fn inherited(lease_file: &LeaseFile) -> Inherited {
    let read = lease_file.read().and_then(|bytes| {
        bytes.map_or_else(|| Ok(Inherited::default()), |bytes| Inherited::parse(&bytes, clock::now()))
    });
    read.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the lease file; starting without a lease");
        Inherited::default()
    })
}
