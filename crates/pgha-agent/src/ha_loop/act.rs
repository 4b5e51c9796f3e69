//! Performs the local actions of a decision, one call for each. It makes no decisions itself.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::TryFutureExt as _;
use pgha_core::decide::action::{Action, Drain, StartAs};
use pgha_core::decide::rejoin_method::shares_timeline_id;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Cluster, Dcs, JobKind, Lineage, Postgres};
use pgha_core::sync::StandbyNames;
use pgha_core::types::name::SlotName;
use pgha_core::types::upstream::Upstream;
use pgha_core::wire::Member;
use pgha_host::{cgroup, clock};
use pgha_member::member::EffectResult;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::recovery_conflict;
use pgha_postgres::config::application_name;
use pgha_postgres::config::restore_gate::Mark;
use pgha_postgres::datadir::external;
use pgha_postgres::discarded::old_data;
use pgha_postgres::instance::Instance;
use pgha_postgres::quarantine::divergence::Divergence;
use pgha_postgres::system::runtime;
use pgha_tasks::major::warm_up::WarmUpTask;
use pgha_tasks::major::{change, convert, link};
use tokio::sync::oneshot;

use super::agent::Agent;
use super::config_writer::{ConfigTask, TaskOutput};
use super::copy_promotion::CopyPromoter;
use super::deadlines::fence_within;
use super::member_settings::first_settings;
use super::observed::LoopInput;
use super::settings::cluster_parameters;
use crate::context::Context;
use crate::jobs::{self, Job, LastWal, Permit, Promotion, Replaced, Standbys, Stop};
use crate::system::io_worker::IoTimeout;

/// Delay before the removal of an obsolete data directory is retried.
const REMOVAL_RETRY: Duration = Duration::from_secs(60);

/// Limits the preparation of a clean shutdown. Clients are still served then.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(5);

impl Agent {
    pub(super) async fn act(&mut self, action: Action, input: &LoopInput) -> anyhow::Result<EffectResult> {
        match action {
            Action::RenewByPromise { epoch, members } => self.ask_for_promises(epoch, &members).await,
            Action::AskPeers(names) => return Ok(EffectResult::Answered(self.ask_peers(&names, input).await)),
            Action::Fence => self.fence().await?,
            Action::Freeze => self.freeze().await?,
            Action::Thaw => self.thaw()?,
            Action::ForgetLease => self.lease_file.forget()?,
            Action::Bootstrap => self.begin_with(JobKind::Bootstrap, jobs::bootstrap)?,
            Action::Prepare => self.begin_with(JobKind::Prepare, jobs::prepare)?,
            Action::Start(how) => self.start(how, input)?,
            Action::Stop { checkpoint, drain } => self.stop(checkpoint, drain, input)?,
            Action::CallOffStop(why) => drop(self.call_off.take().map(|stop| stop.send(why))),
            Action::Promote { epoch, not_after, timeline } => {
                let postgres = &input.observation.postgres;
                let Postgres::Running(running) = postgres else {
                    anyhow::bail!("the timeline of PostgreSQL is not known yet");
                };
                let own = input.heartbeat.as_ref().map_or(running.timeline, |heartbeat| heartbeat.timeline);
                let context = self.context.clone();
                let connection = self.probe.connection().lend(Duration::from_secs(2));
                let promotion = Promotion { epoch, not_after, own, timeline, is_closed: postgres.closed().is_some() };
                let serves = self.wake.clone();
                self.begin(JobKind::Promote, true, |permit| {
                    jobs::promote(context, permit, connection, promotion, serves)
                })?;
            }
            Action::Follow(leader) => {
                let upstream = leader.map(|name| self.known.upstreams.server(&self.context, &name)).transpose()?;
                self.write_config(ConfigTask::Follow(upstream)).await?;
            }
            Action::FetchWal(standby) => {
                let source = self.known.upstreams.server(&self.context, &standby.into())?;
                self.write_config(ConfigTask::FetchWal(source)).await?;
            }
            Action::LeaveArchive => {
                if let Err(error) = Mark::Leaving.set(&self.context.config) {
                    tracing::warn!(%error, "cannot suspend restore_command; a promotion may take longer");
                }
            }
            Action::EndConflict => recovery_conflict::end(self.probe.connection()).await?,
            Action::SetSyncNames(names) => self.set_sync_names(names, input).await?,
            Action::CreateSlots(slots) => self.create_slots(&slots).await?,
            Action::TryLogicalSlots(slots) => self.slots.try_logical(&self.context, slots),
            Action::CreateLogicalSlots(slots) => self.slots.create_logical(&self.context, slots),
            Action::CreatePlaceholders(slots) => self.create_placeholders(&slots).await,
            Action::AdvanceSlots(slots) => self.slots.advance(&self.context, slots),
            Action::CopySlots(leader, slots) => self.copy_slots(&leader, slots).await,
            Action::SetSlotSync(enabled) => {
                // Early releases of PostgreSQL 17 exit if the worker is enabled without logical WAL.
                let mut settings = input.heartbeat.iter().flat_map(|heartbeat| &heartbeat.settings);
                if !enabled || settings.any(|it| it.name == "wal_level" && it.value == "logical") {
                    self.write_config(ConfigTask::SlotSync(enabled)).await?;
                }
            }
            Action::SetAwaitedSlots(slots) => {
                self.write_config(ConfigTask::AwaitedSlots(slots)).await?;
            }
            Action::DropSlots(slots) => self.drop_slots(&slots).await?,
            Action::Checkpoint => self.checkpoint_in_background(),
            Action::Rewind(leader) => {
                let (context, source) = (self.context.clone(), self.known.upstreams.server(&self.context, &leader)?);
                let parameters = cluster_parameters(&self.context, &self.known, self.decoder.config());
                let parted = divergence(&self.context, input);
                let agent = self.agent_of(input, &leader);
                self.begin(JobKind::Rewind, false, |_| jobs::rewind(context, parameters, source, agent, parted))?;
            }
            Action::Clone(leader) => {
                let (context, source) = (self.context.clone(), self.known.upstreams.server(&self.context, &leader)?);
                let (cluster, observation) = (seen(input)?, &input.observation);
                let shares_timeline_id = matches!(&observation.postgres, Postgres::Stopped(control)
                    if shares_timeline_id(control, &observation.data_dir_history, &context.config.name, &cluster.history));
                let replaced = Replaced { divergence: divergence(&context, input), shares_timeline_id, cluster };
                let member = input.documents.members.iter().filter(|(name, _)| leader.is(name));
                let tablespaces = member.flat_map(|(_, it)| &it.pgha_tablespaces).map(PathBuf::from).collect();
                let rate = self.decoder.config().and_then(|config| config.settings().copy_rate);
                let agent = self.agent_of(input, &leader);
                self.begin(JobKind::Clone, false, |_| {
                    jobs::clone(context, source, agent, tablespaces, replaced, rate)
                })?;
            }
            Action::PromoteCopy(copy, timeline) => {
                self.copy_promoter = Some(CopyPromoter::start(self.context.clone(), self.wake.clone(), copy, timeline));
            }
            Action::InstallCopy { timeline, replaced } => {
                let (context, cluster) = (self.context.clone(), seen(input)?);
                self.begin(JobKind::InstallCopy, false, |_| jobs::install_copy(context, cluster, timeline, replaced))?;
            }
            Action::RemoveOldData => {
                if self.removal.is_none() {
                    self.removal = Some(tokio::spawn(remove_leftovers(self.context.clone(), seen(input)?)));
                }
            }
            Action::CancelJob => {
                if let Some(job) = &mut self.job {
                    job.cancel();
                }
            }
            Action::ArmWatchdog => {
                let timing = self.member.settings().timing;
                let left = self.member.lease().and_then(|lease| lease.watchdog_seconds(clock::now(), &timing));
                let armed = self.watchdog.arm(left.unwrap_or(1));
                if self.member.settings().watchdog_required {
                    // The remaining actions of this decision must not run without a watchdog.
                    armed?;
                }
            }
            Action::DisarmWatchdog => self.watchdog.disarm(),
            Action::StopForUpgrade { drain } => self.stop_for_upgrade(drain, input)?,
            Action::Convert(end) => self.begin_upgrade(JobKind::Convert, |instance| convert::convert(instance, end))?,
            Action::Link(primary, end) => {
                let agent = self.known.addresses.get(&primary).cloned();
                let agent = agent.with_context(|| format!("{primary} has not published the address of its agent"))?;
                self.begin_upgrade(JobKind::Convert, |instance| link::link(instance, agent, end))?;
            }
            Action::UndoConversion => self.begin_upgrade(JobKind::ChangeVersion, change::undo)?,
            Action::SwitchVersion => self.begin_upgrade(JobKind::ChangeVersion, change::switch)?,
            Action::AbandonVersion => self.begin_upgrade(JobKind::ChangeVersion, change::abandon)?,
            Action::WarmUp => self.start_warm_up()?,
            Action::AdmitClients => {
                self.write_config(ConfigTask::AdmitClients).await?;
                // Clients wait for the next snapshot.
                self.wake.notify_one();
            }
            Action::Exit | Action::Write(_) => anyhow::bail!("internal error: this action is not a local one"),
        }
        Ok(EffectResult::Done)
    }

    fn stop(&mut self, checkpoint: bool, drain: Drain, input: &LoopInput) -> anyhow::Result<()> {
        let (how, standbys) = (self.how_to_stop(checkpoint, drain, input), self.watch_standbys(input));
        let (call_off, called_off) = oneshot::channel();
        let called_off = async {
            match called_off.await {
                Ok(why) => why,
                Err(_) => std::future::pending().await,
            }
        };
        self.begin_with(JobKind::Stop, |context| jobs::stop(context, how, standbys, called_off))?;
        self.call_off = Some(call_off);
        Ok(())
    }

    /// Only for stops after which no standby takes over unchecked. The others wait for each standby for as long as PostgreSQL does.
    fn watch_standbys(&self, input: &LoopInput) -> Standbys {
        let (Dcs::Seen(cluster), Some(_)) = (&input.observation.dcs, input.observation.postgres.primary()) else {
            return Standbys::default();
        };
        let needed = match (&self.reason, &self.member.memory().switchover_stop) {
            (Some((Reason::HandingOver { .. }, _)), Some(stop)) => {
                cluster.sync.standbys.iter().chain(&stop.candidate).cloned().collect()
            }
            (Some((Reason::Restarting | Reason::DemotingSite { .. }, _)), _) => BTreeSet::new(),
            _ => return Standbys::default(),
        };
        let others = input.documents.members.iter().filter(|(name, _)| **name != self.member.settings().me);
        Standbys::watch(&self.context, others, needed)
    }

    fn stop_for_upgrade(&mut self, drain: Drain, input: &LoopInput) -> anyhow::Result<()> {
        let how = self.how_to_stop(true, drain, input);
        let limit = self.decoder.config().and_then(|config| config.settings().primary_stop_timeout);
        self.begin_with(JobKind::Stop, |context| jobs::stop_for_upgrade(context, how, limit))
    }

    fn start_warm_up(&mut self) -> anyhow::Result<()> {
        let postmaster = self.probe.postmaster().context("PostgreSQL is not running")?;
        let permanent = self.decoder.config().map(|it| it.settings().logical_slots().cloned().collect());
        let (instance, wake) = (self.context.instance.clone(), self.wake.clone());
        self.warm_up = Some(WarmUpTask::start(instance, wake, postmaster, permanent.unwrap_or_default()));
        Ok(())
    }

    /// Starts a job that needs no permit.
    /// A copy that cannot begin is a failed job, which is repeated soon. Otherwise it would count as one that did not help.
    async fn copy_slots(&mut self, leader: &Upstream, slots: BTreeSet<SlotName>) {
        // The stop needs the raised `wal_keep_size`, and nothing is reloaded during a job.
        if self.reload {
            self.reload_postgres().await;
        }
        let begun =
            self.known.upstreams.server(&self.context, leader).and_then(|source| {
                self.begin_with(JobKind::CopySlots, |context| jobs::copy_slots(context, source, slots))
            });
        if let (Err(error), None) = (begun, &self.job) {
            let failure = std::future::ready(Err(jobs::JobError::other(format!("{error:#}"))));
            self.job = Some(Job::begin(JobKind::CopySlots, false, &self.wake, |_| failure));
        }
    }

    fn begin_with<W>(&mut self, kind: JobKind, work: impl FnOnce(Arc<Context>) -> W) -> anyhow::Result<()>
    where
        W: Future<Output = Result<(), jobs::JobError>> + Send + 'static,
    {
        let context = self.context.clone();
        self.begin(kind, false, |_| work(context))
    }

    fn begin_upgrade<W>(&mut self, kind: JobKind, work: impl FnOnce(Arc<Instance>) -> W) -> anyhow::Result<()>
    where
        W: Future<Output = anyhow::Result<()>> + Send + 'static,
    {
        let failed = |error: anyhow::Error| jobs::JobError::other(format!("{error:#}"));
        self.begin_with(kind, |context| work(context.instance.clone()).map_err(failed))
    }

    fn begin<W>(&mut self, kind: JobKind, writes: bool, work: impl FnOnce(Permit) -> W) -> anyhow::Result<()>
    where
        W: Future<Output = Result<(), jobs::JobError>> + Send + 'static,
    {
        if let Some(job) = &self.job {
            anyhow::bail!("cannot start the job {kind}: the job {} is still running", job.view().kind);
        }
        // These jobs write no file that a delayed configuration task could overwrite.
        let apart = matches!(kind, JobKind::Stop | JobKind::Prepare);
        if self.config_writer.are_under_way() && !apart {
            anyhow::bail!("cannot start the job {kind}: an earlier configuration change is waiting for the disk");
        }
        self.config_writer.forget();
        self.job = Some(Job::begin(kind, writes, &self.wake, work));
        Ok(())
    }

    /// Runs a task on the configuration files, unless a job is using them. A stop does not.
    pub(super) async fn write_config(&mut self, task: ConfigTask) -> anyhow::Result<TaskOutput> {
        if let Some(job) = self.job.as_ref().filter(|job| job.view().kind != JobKind::Stop) {
            anyhow::bail!("the job {} is still using the data directory", job.view().kind);
        }
        anyhow::ensure!(!self.context.upgrade.is_between(), "a major upgrade is using the data directory");
        let timeout = self.member.acting().disk(clock::now()).duration();
        self.config_writer.run(task, timeout).await
    }

    async fn freeze(&mut self) -> anyhow::Result<()> {
        if let Err(error) = self.probe.cgroup().and_then(|cgroup| cgroup.freeze()) {
            self.fence().await?;
            tracing::error!(%error, "killed PostgreSQL because it cannot be frozen");
        }
        Ok(())
    }

    /// Kills every postmaster of the data directory. Needs no disk I/O.
    async fn fence(&mut self) -> anyhow::Result<()> {
        let timeout = fence_within(&self.member.settings().timing) / 2;
        let (postmasters, unit) = (self.probe.postmasters(), self.context.config.postgres.unit.clone());
        if !tokio::task::spawn_blocking(move || cgroup::kill_and_wait(&postmasters, &unit, timeout)).await? {
            anyhow::bail!("PostgreSQL was killed, but one of its processes has not exited yet");
        }
        self.send_keepalive();
        if let (Some(postmaster), Some((reason, _))) = (self.probe.forget_killed(), &self.reason) {
            self.exits.fenced(postmaster, reason);
        }
        Ok(())
    }

    fn how_to_stop(&self, prepared: bool, drain: Drain, input: &LoopInput) -> Stop {
        // A leader that takes too long is killed (`primary_stop_timeout`).
        let limit = self.decoder.config().and_then(|config| config.settings().primary_stop_timeout);
        let timeout = limit.map_or(PREPARATION_TIMEOUT, |limit| PREPARATION_TIMEOUT.min(limit.duration() / 2));
        let others = input.documents.members.iter().filter(|(name, _)| **name != self.member.settings().me);
        let streams = |member: &Member| member.replication_state.as_deref() == Some("streaming");
        let has_candidates = others.into_iter().any(|(_, member)| streams(member) && !member.tags.nofailover());
        let awaits_site = matches!(self.reason, Some((Reason::DemotingSite { .. }, _)));
        let last_wal = match &self.reason {
            Some((Reason::StoppingForRestore { .. }, _)) => LastWal::Abandoned,
            _ if awaits_site => LastWal::ArchivedIfPrompt,
            // It archives the rest itself afterwards.
            Some((Reason::Restarting, _)) => LastWal::LeftToOthers,
            _ if !has_candidates => LastWal::Archived,
            Some((Reason::HandingOver { .. }, _)) => LastWal::LeftToSuccessor,
            _ => LastWal::LeftToOthers,
        };
        Stop { prepared, drain, last_wal, awaits_site, timeout }
    }

    fn start(&mut self, how: StartAs, input: &LoopInput) -> anyhow::Result<()> {
        let has_leader = matches!(&input.observation.dcs, Dcs::Seen(cluster) if cluster.leader.is_some());
        let has_primary = !self.site_mode().is_standby();
        let has_diverged = matches!(self.reason, Some((Reason::DelayedStandbyKept { .. }, _)));
        // In strict mode no commit may precede the first reload.
        let config = self.decoder.config().cloned().unwrap_or_else(|| first_settings(&self.context));
        let sync_names = StandbyNames::without_standbys(config.settings());
        let mode = match how {
            StartAs::Primary { epoch, not_after } => {
                let is_first = matches!(self.reason, Some((Reason::FirstStart, _)));
                jobs::Mode::Primary { epoch, not_after, sync_names: is_first.then_some(sync_names) }
            }
            StartAs::Standby(leader) => {
                let upstream = leader.map(|name| self.known.upstreams.server(&self.context, &name)).transpose()?;
                let is_led = upstream.is_some() && has_leader;
                jobs::Mode::Standby { upstream, is_led, has_primary, has_diverged, sync_names }
            }
        };
        let name = if input.observation.keeps_application_name() {
            application_name::Name::Kept
        } else {
            application_name::Name::Drawn
        };
        let writes = matches!(mode, jobs::Mode::Primary { .. });
        let (context, parameters, ceilings) = (
            self.context.clone(),
            cluster_parameters(&self.context, &self.known, self.decoder.config()),
            self.known.ceilings.clone(),
        );
        // Only a rejoin has checked that the data has not diverged.
        let rejoins = matches!(self.reason, Some((Reason::RejoinStart { .. }, _)));
        let restored = match &input.observation.dcs {
            _ if !rejoins => Lineage::new(),
            // It may have received WAL beyond any fork point, not only that of a restore.
            Dcs::Seen(cluster) if context.conf.is_delayed() => cluster.lineage().unwrap_or_default(),
            _ => until_restore(input),
        };
        let parted = divergence(&context, input).filter(|_| rejoins && context.conf.may_hold_unreplayed_wal());
        self.begin(JobKind::Start, writes, |permit| {
            jobs::start(context, permit, parameters, ceilings, mode, name, (restored, parted))
        })
    }

    /// Updates `postgresql.conf` and reloads PostgreSQL. If the disk is too slow, the next iteration tries again.
    pub(super) async fn reload_postgres(&mut self) {
        let Some(validated) = self.settings_tracker.validated() else { return };
        let task = ConfigTask::Settings {
            validated,
            ceilings: self.known.ceilings.clone(),
            floors: self.known.floors.clone(),
            force_reload: self.force_reload,
        };
        match self.write_config(task).await {
            Ok(answer) => {
                self.reload = false;
                self.force_reload = false;
                if let TaskOutput::Floors(floors) = answer
                    && self.known.floors != floors
                {
                    self.known.floors = floors;
                    self.settings_tracker.changed();
                }
            }
            Err(error) if error.is::<IoTimeout>() => {
                self.warn_once("the update of the PostgreSQL configuration is delayed", &error);
            }
            Err(error) => {
                self.reload = false;
                tracing::error!(%error, "cannot update the PostgreSQL configuration");
            }
        }
    }

    /// A standby that is about to be promoted has no waiting commits, and without strict mode its list is empty already. It is not
    /// reloaded then, because every process would reread the files, and recovery would retry the lost primary.
    async fn set_sync_names(&mut self, names: String, input: &LoopInput) -> anyhow::Result<()> {
        let is_standby = input.observation.postgres.standby().is_some();
        let mut settings = input.heartbeat.iter().flat_map(|heartbeat| &heartbeat.settings);
        let names_nobody = settings.any(|it| it.name == "synchronous_standby_names" && it.value.is_empty());
        if is_standby && names_nobody && names.is_empty() {
            return Ok(());
        }
        self.write_config(ConfigTask::SyncNames(names)).await?;
        if !is_standby {
            self.release_commits_in_background();
        }
        Ok(())
    }

    async fn create_slots(&mut self, slots: &BTreeSet<SlotName>) -> anyhow::Result<()> {
        let sql = format!(
            "SELECT pg_create_physical_replication_slot(name, true) FROM unnest({}) AS name \
              WHERE NOT EXISTS (SELECT FROM pg_get_replication_slots() WHERE slot_name = name)",
            array(slots)
        );
        Ok(self.probe.connection().execute(&sql, self.member.acting().patience(clock::now()).duration()).await?)
    }

    /// On a standby, the name may be held by a copy that is being advanced, or by a temporary slot of the slot sync worker, which the
    /// promotion would drop.
    async fn create_placeholders(&mut self, slots: &BTreeSet<SlotName>) {
        let names = array(slots);
        let copies = format!(
            "pg_get_replication_slots() WHERE slot_name = ANY ({names}) AND slot_type = 'logical' AND pg_is_in_recovery()"
        );
        let sql = format!(
            "SELECT pg_terminate_backend(active_pid, 500) FROM {copies} AND active; \
             SELECT pg_drop_replication_slot(slot_name) FROM {copies}; \
             SELECT pg_create_physical_replication_slot(name, false) FROM unnest({names}) AS name \
              WHERE NOT EXISTS (SELECT FROM pg_get_replication_slots() WHERE slot_name = name)"
        );
        let patience = self.member.acting().patience(clock::now()).duration();
        if let Err(error) = self.probe.connection().execute(&sql, patience).await {
            self.warn_once("cannot create the placeholders of lost logical slots", &error.into());
        }
    }

    async fn drop_slots(&mut self, slots: &BTreeSet<SlotName>) -> anyhow::Result<()> {
        let sql = format!(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_get_replication_slots() \
              WHERE slot_name = ANY ({}) AND NOT active",
            array(slots)
        );
        Ok(self.probe.connection().execute(&sql, self.member.acting().patience(clock::now()).duration()).await?)
    }

    /// Commits that wait under the old `synchronous_standby_names` are released only by the next reply of a newly
    /// listed standby (`ProcessStandbyReplyMessage`, walsender.c). A standby that has caught up replies only to new
    /// WAL, or after half of `wal_sender_timeout`, so this writes WAL for it to confirm.
    fn release_commits_in_background(&self) {
        const BETWEEN: Duration = Duration::from_millis(50);
        const ATTEMPTS: usize = 60;
        let context = Arc::clone(&self.context);
        tokio::spawn(async move {
            let mut connection = Connection::new(&context.config, Duration::from_secs(1));
            let waiting = "SELECT pg_logical_emit_message(true, 'pgha', '')::text \
                           WHERE EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
            for _ in 0..ATTEMPTS {
                // On an error, the commits are merely released later.
                let Ok(Some(_)) = connection.text(waiting).await else { break };
                tokio::time::sleep(BETWEEN).await;
            }
        });
    }

    fn checkpoint_in_background(&self) {
        let context = Arc::clone(&self.context);
        let wake = self.wake.clone();
        tokio::spawn(async move {
            let mut connection = Connection::new(&context.config, Duration::from_secs(2));
            let sql = "SET statement_timeout = 0; CHECKPOINT";
            match connection.execute(sql, Duration::from_secs(600)).await {
                Ok(()) => wake.notify_one(),
                Err(error) => tracing::warn!(%error, "the checkpoint after the promotion failed"),
            }
        });
    }
}

/// Removes the data directories that a clone has left behind.
async fn remove_leftovers(context: Arc<Context>, cluster: Arc<Cluster>) {
    let (alone, within) = (context.copying.lock().await, context.clone());
    let removed = tokio::task::spawn_blocking(move || {
        let (postgres, new) = (&within.config.postgres, within.new_data_dir());
        let runtime = runtime::new()?;
        runtime.block_on(jobs::repository_clone::remove_leftovers(&within));
        runtime.block_on(old_data::remove(&within, &cluster))?;
        external::remove(&new, &[&postgres.data_dir], postgres.version).with_context(|| new.display().to_string())
    });
    let removed = removed.await;
    drop(alone);
    if let Ok(Err(error)) = removed {
        tracing::warn!("cannot remove an obsolete data directory: {error:#}");
        tokio::time::sleep(REMOVAL_RETRY).await;
    }
}

/// The cluster's timelines up to the one that its last restore began; none if there has been no restore.
fn until_restore(input: &LoopInput) -> Lineage {
    let Dcs::Seen(cluster) = &input.observation.dcs else { return Lineage::new() };
    let restored = cluster.restored_timeline();
    cluster.lineage().into_iter().flatten().filter(|(timeline, _)| Some(*timeline) <= restored).collect()
}

/// The local timeline and the cluster's; `None` if diverged WAL needs no quarantine.
fn divergence(context: &Context, input: &LoopInput) -> Option<Divergence> {
    let (Postgres::Stopped(control), Dcs::Seen(cluster)) = (&input.observation.postgres, &input.observation.dcs) else {
        return None;
    };
    Divergence::of(control, cluster, context.segment_size()?)
}

/// The cluster whose history tells which WAL of a replaced data directory is obsolete.
fn seen(input: &LoopInput) -> anyhow::Result<Arc<Cluster>> {
    let Dcs::Seen(cluster) = &input.observation.dcs else { anyhow::bail!("ZooKeeper is unreachable") };
    Ok(cluster.clone())
}

/// An SQL array. Slot names are letters, digits and underscores, by construction.
fn array(slots: &BTreeSet<SlotName>) -> String {
    let names: Vec<String> = slots.iter().map(|slot| format!("'{slot}'")).collect();
    format!("ARRAY[{}]::text[]", names.join(","))
}
