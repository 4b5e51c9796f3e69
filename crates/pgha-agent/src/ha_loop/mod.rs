//! The loop: wait for something to happen, look, and do what the member asks for.
//!
//! ```text
//!   ZooKeeper watch ─┐                      ┌─ ZooKeeper ─┐
//!   postmaster died ─┤                      │  Postgres   │                       ┌─► act, write, record
//!   job finished    ─┼─► wake ─► observe ───┤  lease      ├─► Member::step ─► turn ─► publish ─► REST
//!   REST command    ─┤                      │  watchdog   │         ▲               │
//!   signal, timer   ─┘                      └─────────────┘         └─ what came of ┘
//! ```
//!
//! The loop owns every resource that can do harm; REST reads a snapshot and files requests. Nothing in the loop waits
//! without a deadline ([`deadlines`]), and what may take long is a [`Job`]. Nothing at all waits for the disk of the data or the
//! state directory on the loop's own thread: it is looked at, ordered about and written to by others ([`crate::system::io_worker`],
//! [`config_writer`], [`state_writer`]).

mod act;
mod config_writer;
mod deadlines;
mod iteration;
mod lease;
mod observe;
pub(crate) mod observed;
pub(crate) mod peers;
mod probe;
mod promotion_timing;
mod publish;
mod reload;
mod settings;
mod slots;
mod snapshot;
mod state_writer;

use crate::monitors::archive_conflicts;
use crate::monitors::archive_timeout;
use crate::monitors::backups;
use crate::monitors::databases;
use crate::monitors::logins;
use crate::monitors::replication;
use crate::monitors::slot_consumers;
use crate::monitors::stray_timelines;
use crate::monitors::writable_paths;
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use pgha_core::config::{Supervisor, Tags};
use pgha_core::decide::scheduled_restart::Scheduled;
use pgha_core::decide::{Leading, Memory};
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::observation::{Death, EndedJob, JobKind, Outcome, Request};
use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::lease_file::LeaseFile;
use pgha_member::deadlines::look_within;
use pgha_member::decode::Decoder;
use pgha_member::journal::Recorder;
use pgha_member::member::{Member, Stopping};
use pgha_member::schedule::Schedule;
use pgha_member::transaction::Transaction;
pub(crate) use publish::pgha_status;
pub(crate) use snapshot::{Failed, Published};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use self::deadlines::PING;
use crate::archive::gap::ArchiveGaps;
use crate::context::Context;
use crate::dcs::{DcsError, ZooKeeper};
use crate::fencing::lease_record::Inherited;
use crate::fencing::watchdog::Watchdog;
use crate::jobs::Job;
use crate::journal::Journal;
use crate::monitors::disk::Probe;
use crate::monitors::readiness::Readiness;
use crate::quarantine;
use crate::system::keepalive::SignsOfLife;
use crate::system::systemd;

/// What REST asks of the loop.
#[derive(Debug)]
pub(crate) enum Command {
    /// Write to ZooKeeper; answers with the outcome.
    Write(Transaction, oneshot::Sender<Result<(), DcsError>>),
    /// Something for the next decision; answers whether it is taken.
    Request(Request, oneshot::Sender<Result<(), Stopping>>),
    /// Restart Postgres at a set time, or no longer.
    Schedule(Option<Scheduled>),
    /// Read the configuration again, and take up what can be; answers with what became of it.
    Reload(oneshot::Sender<reload::Outcome>),
}

/// The agent's state between two turns of the loop.
pub(crate) struct Agent {
    context: Arc<Context>,
    /// See [`crate::system::boot::Boot::mark`].
    boot: String,
    member: Member,
    journal: Journal,
    recorder: Recorder,
    zookeeper: ZooKeeper,
    decoder: Decoder,
    known: observed::Known,
    dcs_seen: Option<Instant>,
    probe: probe::PostgresProbe,
    logins: logins::Logins,
    lease_file: LeaseFile,
    watchdog: Watchdog,
    job: Option<Job>,
    orders: config_writer::Orders,
    notes: state_writer::Notes,
    /// The last slow action that failed, unless it has succeeded since.
    failed_job: Option<Arc<Failed>>,
    disk: Probe,
    schedule: Schedule,
    reload: bool,
    wake: Arc<Notify>,
    publisher: watch::Sender<Arc<Published>>,
    reason: Option<(Reason, jiff::Timestamp)>,
    way: promotion_timing::Way,
    findings: Arc<BTreeMap<Finding, jiff::Timestamp>>,
    complained: Vec<String>,
    removal: Option<tokio::task::JoinHandle<()>>,
    gaps: ArchiveGaps,
    archive_wait: archive_timeout::ArchiveWait,
    archive_conflicts: archive_conflicts::ArchiveConflicts,
    timeline_watch: stray_timelines::TimelineWatch,
    settings_care: settings::SettingsCare,
    reach: writable_paths::Reach,
    readiness: Readiness,
    configuration: reload::Configuration,
    /// At the next reload Postgres loads its files whether ours have changed or not.
    loads_anyway: bool,
    /// When settings were last restored that somebody had overridden.
    restored: Option<Instant>,
    slots: slots::SlotWork,
    consumers: slot_consumers::ConsumerWatch,
    databases: databases::Databases,
    backups: backups::BackupWatch,
    reading: Option<tokio::task::JoinHandle<()>>,
    dying: Option<probe::Dying>,
    /// How Postgres has last died, and when that was known.
    last_death: Option<(Death, Instant)>,
    ear: replication::Ear,
    /// What the last turns could not do, and why.
    failed: BTreeMap<&'static str, String>,
    signs: SignsOfLife,
    /// Something could not be done in this turn.
    troubled: bool,
}

/// The end of the loop.
#[derive(Debug, PartialEq, Eq)]
enum Turn {
    Again(Duration),
    Exit,
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    reload: Signal,
}

impl Agent {
    /// `watchdog` is what the agent before this one had open.
    pub(crate) fn new(
        context: Arc<Context>,
        watchdog: Option<RawFd>,
    ) -> std::io::Result<(Self, watch::Receiver<Arc<Published>>)> {
        let config = &context.config;
        let timing = config.timing();
        let wake = Arc::new(Notify::new());
        let lease_file = LeaseFile::in_dir(&config.run_dir);
        // An agent that was restarted finds the lease that its predecessor left.
        let inherited = inherited(&lease_file);
        let usual = Lease::watchdog_usually(&timing);
        let mut watchdog = Watchdog::new(config.watchdog.mode, config.watchdog.device.clone(), usual, watchdog);
        if inherited.has_lost_postgres(&config.postgres.data_dir) {
            // The first look waits for ZooKeeper, and the host might be reset meanwhile. Whatever starts a primary arms it again.
            watchdog.disarm();
        }
        let Inherited { lease, electorate, addresses, .. } = inherited;
        let (publisher, published) = watch::channel(Arc::new(Published::new(config, lease)));
        let settings = reload::settings(config, &context.live.now().settings.tags);
        // In case ZooKeeper holds garbage.
        let decoder = Decoder::remembering(state_writer::kept_config(&config.state_dir));
        let memory = Memory {
            leading: Leading { electorate, ..Leading::default() },
            held: decoder.config().is_some_and(|config| config.settings().pause),
            known: state_writer::known_cluster(&config.state_dir),
            ..Memory::default()
        };
        let member = Member::new(settings, reload::first_settings(&context), memory, lease);
        let agent = Self {
            boot: context.promises.boot().mark(),
            journal: Journal::open(config, &member),
            recorder: Recorder::default(),
            member,
            zookeeper: ZooKeeper::new(config, context.live.now().certificates.ensemble.clone(), wake.clone()),
            dcs_seen: None,
            probe: probe::PostgresProbe::new(&context, &wake),
            logins: logins::Logins::default(),
            lease_file,
            watchdog,
            job: None,
            orders: config_writer::Orders::new(&context, &wake),
            notes: state_writer::Notes::default(),
            failed_job: None,
            disk: Probe::begin(&config.postgres.data_dir, timing.ttl)?,
            schedule: Schedule::default(),
            reload: false,
            known: observed::Known {
                config: Arc::new(decoder.config().cloned()),
                addresses,
                ..observed::Known::default()
            },
            decoder,
            wake,
            publisher,
            reason: None,
            way: promotion_timing::Way::default(),
            findings: Arc::default(),
            complained: Vec::new(),
            removal: None,
            gaps: ArchiveGaps::open(&context),
            archive_wait: archive_timeout::ArchiveWait::new(),
            archive_conflicts: archive_conflicts::ArchiveConflicts::default(),
            timeline_watch: stray_timelines::TimelineWatch::default(),
            settings_care: settings::SettingsCare::new(),
            reach: writable_paths::Reach::default(),
            readiness: Readiness::start(&context)?,
            configuration: reload::Configuration::default(),
            // A Postgres that has outlived its agent may have read other certificates than there are now.
            loads_anyway: true,
            restored: None,
            slots: slots::SlotWork::default(),
            consumers: slot_consumers::ConsumerWatch::default(),
            databases: databases::Databases::default(),
            backups: backups::BackupWatch::default(),
            reading: None,
            dying: None,
            last_death: None,
            ear: replication::Ear::default(),
            failed: BTreeMap::new(),
            signs: SignsOfLife::to(std::env::var_os("NOTIFY_SOCKET")),
            troubled: false,
            context,
        };
        Ok((agent, published))
    }

    /// Runs until the process is told to end.
    pub(crate) async fn run(mut self, mut commands: mpsc::Receiver<Command>) -> anyhow::Result<()> {
        let mut signals = Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            reload: signal(SignalKind::hangup())?,
        };
        self.show_life();
        // What an earlier agent did not come to.
        self.read_quarantine();
        loop {
            let again = match self.turn().await {
                Turn::Exit => break,
                Turn::Again(wait) => wait,
            };
            if let Some((reason, _)) = &self.reason {
                self.signs.status(reason.to_string());
            }
            let rest = tokio::time::sleep(again);
            tokio::pin!(rest);
            loop {
                tokio::select! {
                    biased;
                    _ = signals.terminate.recv() => if self.terminate().await {
                        self.give_up_job().await;
                        return Ok(());
                    },
                    _ = signals.interrupt.recv() => self.shut_down(),
                    _ = signals.reload.recv() => self.configuration.ask(None),
                    () = self.wake.notified() => {}
                    Some(command) = commands.recv() => {
                        self.accept(command).await;
                        self.show_life();
                    }
                    () = &mut rest => {}
                    () = tokio::time::sleep(PING) => {
                        self.show_life();
                        continue;
                    }
                }
                break;
            }
        }
        tracing::info!("pgha-agent stopped");
        Ok(())
    }

    fn show_life(&mut self) {
        self.signs.give(self.member.lease(), &self.member.settings().timing);
    }

    /// What it runs ends with it; a disk that hangs does not hold the end up.
    async fn give_up_job(&mut self) {
        if let Some(mut job) = self.job.take() {
            job.give_up();
            let _ = tokio::time::timeout(PING, job.outcome()).await;
        }
    }

    /// The configuration was read anew.
    fn reconfigure(&mut self, tags: &Tags) {
        let settings = reload::settings(&self.context.config, tags);
        let first_settings = reload::first_settings(&self.context);
        if (&settings, &first_settings) != (self.member.settings(), self.member.first_settings()) {
            self.member.reconfigure(settings, first_settings);
            self.journal.go_on_with(&self.member);
        }
        self.zookeeper.renew(self.context.live.now().certificates.ensemble.clone());
        // Postgres reads other files beside ours: certificates, keys, files that hba lines name.
        self.loads_anyway = true;
        self.settings_care.changed();
    }

    /// The data directory was settled when this process began. systemd starts the next one.
    fn must_begin_anew(&self) -> bool {
        let supervised = self.context.config.postgres.supervisor == Supervisor::Systemd;
        let begins = supervised && self.job.is_none() && self.probe.has_moved();
        if begins {
            tracing::warn!("the data directory has moved to another disk; restarting the agent");
        }
        begins
    }

    fn job_ended(&mut self, ended: EndedJob) {
        match &ended.outcome {
            Outcome::Done => self.failed_job = self.failed_job.take().filter(|failed| failed.job != ended.kind),
            Outcome::Failed(failure) => {
                let failed = Failed { job: ended.kind, why: failure.why.clone(), at: clock::now() };
                self.failed_job = Some(Arc::new(failed));
            }
        }
        if ended.outcome == Outcome::Done && ended.kind == JobKind::Stop {
            self.probe.connection().close();
        }
        if ended.outcome == Outcome::Done && matches!(ended.kind, JobKind::Rewind | JobKind::Clone) {
            self.read_quarantine();
        }
        self.member.job_ended(ended);
    }

    /// What this member had, and the cluster has not, is told to people.
    fn read_quarantine(&mut self) {
        if self.reading.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
            self.reading = Some(quarantine::begin_reading(&self.context));
        }
    }

    async fn accept(&mut self, command: Command) {
        match command {
            Command::Write(transaction, answer) => {
                let done =
                    self.zookeeper.write(transaction, look_within(&self.member.settings().timing).duration()).await;
                let _ = answer.send(done);
            }
            Command::Request(request, answer) => drop(answer.send(self.member.ask(request))),
            Command::Schedule(scheduled) => self.schedule.set(scheduled),
            Command::Reload(answer) => self.configuration.ask(Some(answer)),
        }
    }

    /// SIGTERM. Says whether to end at once: systemd is restarting us, and the lease outlives that.
    async fn terminate(&mut self) -> bool {
        if self.context.config.postgres.supervisor == pgha_core::config::Supervisor::Systemd {
            match systemd::is_restarting_us().await {
                Ok(true) => {
                    tracing::info!("the agent is restarting; PostgreSQL keeps running");
                    return true;
                }
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "cannot query systemd for a pending restart; assuming a stop"),
            }
        }
        tracing::info!("received SIGTERM; shutting down");
        self.shut_down();
        false
    }

    fn shut_down(&mut self) {
        // Nothing keeps an agent from stopping.
        let _ = self.member.ask(Request::Shutdown);
    }
}

/// What the agent before this one has left in the lease file.
fn inherited(lease_file: &LeaseFile) -> Inherited {
    let read = lease_file.read().and_then(|bytes| {
        bytes.map_or_else(|| Ok(Inherited::default()), |bytes| Inherited::parse(&bytes, clock::now()))
    });
    read.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the lease file; starting without a lease");
        Inherited::default()
    })
}
