//! Does what is decided on this host: one action, one call. No choices are made here.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use pgha_core::decide::action::{Action, StartAs};
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, Death, JobKind, Postgres, Role};
use pgha_core::types::name::{NodeName, SlotName};
use pgha_core::wire::{Initialize, Member};
use pgha_host::clock;
use pgha_member::decode::Documents;
use pgha_member::member::Came;

use super::Agent;
use super::config_writer::{Answer, Order};
use super::deadlines::fence_within;
use super::observed::{Seen, this_second, upstream};
use super::settings::cluster_parameters;
use crate::context::Context;
use crate::jobs::{self, Job, LastWal, Permit, Promotion, Stop};
use crate::postgres::client::recovery_conflict;
use crate::postgres::config::Upstream;
use crate::postgres::config::application_name;
use crate::postgres::config::restore_gate::Mark;
use crate::postgres::datadir::external;
use crate::quarantine::DivergencePoint;
use crate::system::io_worker::Late;

/// A data directory that could not be removed is tried again after this.
const REMOVED_AGAIN: Duration = Duration::from_secs(60);

/// For what comes before an orderly stop while clients are served: nobody looks after their commits meanwhile.
const UNHURRIED: Duration = Duration::from_secs(5);

impl Agent {
    pub(super) async fn act(&mut self, action: Action, seen: &Seen) -> anyhow::Result<Came> {
        match action {
            Action::RenewByPromise { epoch, members } => self.ask_for_promises(epoch, &members).await,
            Action::AskPeers(names) => return Ok(Came::Answered(self.ask_peers(&names, seen).await)),
            Action::Fence => self.fence().await?,
            Action::ForgetLease => self.lease_file.forget()?,
            Action::Bootstrap => {
                let context = self.context.clone();
                self.begin(JobKind::Bootstrap, false, |_| jobs::bootstrap(context))?;
            }
            Action::Prepare => {
                let context = self.context.clone();
                self.begin(JobKind::Prepare, false, |_| jobs::prepare(context))?;
            }
            Action::Start(how) => self.start(how, seen)?,
            Action::Stop { checkpoint } => {
                let (context, how) = (self.context.clone(), self.how_to_stop(checkpoint, seen));
                self.begin(JobKind::Stop, false, |_| jobs::stop(context, how))?;
            }
            Action::Promote { epoch, not_after, timeline } => {
                let own = seen.heartbeat.as_ref().context("the timeline of PostgreSQL is not known yet")?.timeline;
                let context = self.context.clone();
                let connection = self.probe.connection().lend(Duration::from_secs(2));
                let promotion = Promotion { epoch, not_after, own, timeline };
                let serves = self.wake.clone();
                self.begin(JobKind::Promote, true, |permit| {
                    jobs::promote(context, permit, connection, promotion, serves)
                })?;
            }
            Action::Follow(leader) => {
                let upstream = leader.map(|name| source(seen, &name)).transpose()?;
                self.order(Order::Follow(upstream)).await?;
            }
            Action::LeaveArchive => {
                if let Err(error) = Mark::Leaving.set(&self.context.config) {
                    tracing::warn!(%error, "cannot suspend restore_command; a promotion may take longer");
                }
            }
            Action::EndConflict => recovery_conflict::end(self.probe.connection()).await?,
            Action::SetSyncNames(names) => self.set_sync_names(names, seen).await?,
            Action::CreateSlots(slots) => self.create_slots(&slots).await?,
            Action::CreateLogicalSlots(slots) => self.slots.create_logical(&self.context, slots),
            Action::AdvanceSlots(slots) => self.slots.advance(&self.context, slots, seen),
            Action::CopySlots(leader, slots) => {
                let (context, source) = (self.context.clone(), source(seen, &leader)?);
                self.begin(JobKind::CopySlots, false, |_| jobs::copy_slots(context, source, slots))?;
            }
            Action::DropSlots(slots) => {
                self.drop_slots(&slots).await?;
                if let Postgres::Running(running) = &seen.observation.postgres
                    && let Role::Standby(standby) = &running.role
                {
                    let logical = slots.into_iter().filter(|slot| standby.slots.logical.contains_key(slot));
                    self.context.lose_slots(logical.collect());
                }
            }
            Action::Checkpoint => self.checkpoint_in_background(),
            Action::Rewind(leader) => {
                let (context, source) = (self.context.clone(), source(seen, &leader)?);
                let (parted, parameters) =
                    (divergence(&self.context, seen), cluster_parameters(&self.context, self.decoder.config()));
                let agent = self.agent_of(seen, &leader);
                self.begin(JobKind::Rewind, false, |_| jobs::rewind(context, parameters, source, agent, parted))?;
            }
            Action::Clone(leader) => {
                let (context, source) = (self.context.clone(), source(seen, &leader)?);
                let parted = divergence(&context, seen);
                let tablespaces = seen.documents.members.get(&leader).map(|it| &it.pgha_tablespaces);
                let tablespaces = tablespaces.into_iter().flatten().map(PathBuf::from).collect();
                let rate = self.decoder.config().and_then(|config| config.settings().copy_rate);
                let agent = self.agent_of(seen, &leader);
                self.begin(JobKind::Clone, false, |_| jobs::copy(context, source, agent, tablespaces, parted, rate))?;
            }
            Action::RemoveOldData => {
                if self.removal.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
                    self.removal = Some(tokio::spawn(remove_leftovers(self.context.clone())));
                }
            }
            Action::CancelJob => {
                if let Some(job) = &mut self.job {
                    job.give_up();
                }
            }
            Action::ArmWatchdog => {
                let timing = self.member.settings().timing;
                let left = self.member.lease().and_then(|lease| lease.watchdog_seconds(clock::now(), &timing));
                let armed = self.watchdog.arm(left.unwrap_or(1));
                if self.member.settings().watchdog_required {
                    // What follows in this decision must not happen without one.
                    armed?;
                }
            }
            Action::DisarmWatchdog => self.watchdog.disarm(),
            Action::Exit | Action::Write(_) => anyhow::bail!("internal error: this action is not a local one"),
        }
        Ok(Came::Done)
    }

    fn begin<W>(&mut self, kind: JobKind, writes: bool, work: impl FnOnce(Permit) -> W) -> anyhow::Result<()>
    where
        W: Future<Output = Result<(), jobs::JobError>> + Send + 'static,
    {
        if let Some(job) = &self.job {
            anyhow::bail!("cannot start the job {kind}: the job {} is still running", job.view().kind);
        }
        // These write no file that an order could write late.
        let apart = matches!(kind, JobKind::Stop | JobKind::Prepare);
        if self.orders.are_under_way() && !apart {
            anyhow::bail!("cannot start the job {kind}: an earlier configuration change is waiting for the disk");
        }
        self.orders.forget();
        self.job = Some(Job::begin(kind, writes, &self.wake, work));
        Ok(())
    }

    /// Gives an order to the data directory's disk. While a job works on the directory its files are the job's.
    pub(super) async fn order(&mut self, order: Order) -> anyhow::Result<Answer> {
        if let Some(job) = &self.job {
            anyhow::bail!("the job {} is still using the data directory", job.view().kind);
        }
        let patience = self.member.acting().disk(clock::now()).duration();
        self.orders.give(order, patience).await
    }

    /// Needs no disk.
    async fn fence(&mut self) -> anyhow::Result<()> {
        let patience = fence_within(&self.member.settings().timing) / 2;
        for postmaster in self.probe.postmasters() {
            if !tokio::task::spawn_blocking(move || postmaster.kill_for_certain(patience)).await? {
                anyhow::bail!("PostgreSQL was killed, but one of its processes has not exited yet");
            }
            self.show_life();
        }
        let killed = self.probe.forget_killed();
        if let Some((reason, _)) = self.reason.as_ref().filter(|_| killed) {
            let failure = Failure::new(Class::Other, format!("it was killed: {reason}"));
            self.last_death = Some((Death { at: this_second(), failure }, clock::now()));
        }
        Ok(())
    }

    fn how_to_stop(&self, prepared: bool, seen: &Seen) -> Stop {
        // A leader that takes too long is killed (`primary_stop_timeout`).
        let limit = self.decoder.config().and_then(|config| config.settings().primary_stop_timeout);
        let patience = limit.map_or(UNHURRIED, |limit| UNHURRIED.min(limit.duration() / 2));
        let others = seen.documents.members.iter().filter(|(name, _)| **name != self.member.settings().me);
        let streams = |member: &Member| member.replication_state.as_deref() == Some("streaming");
        let has_heirs = others.into_iter().any(|(_, member)| streams(member) && !member.tags.nofailover());
        let last_wal = match &self.reason {
            _ if !has_heirs => LastWal::Archived,
            Some((Reason::HandingOver { .. }, _)) => LastWal::LeftToSuccessor,
            _ => LastWal::LeftToOthers,
        };
        Stop { prepared, last_wal, patience }
    }

    fn start(&mut self, how: StartAs, seen: &Seen) -> anyhow::Result<()> {
        let is_silent = matches!(seen.observation.dcs, Dcs::Silent { .. });
        let mode = match how {
            StartAs::Primary { epoch, not_after } => jobs::Mode::Primary { epoch, not_after },
            StartAs::Standby(Some(leader)) if is_silent => {
                jobs::Mode::Standby(upstream(&self.publisher.borrow().documents, &leader))
            }
            StartAs::Standby(leader) => jobs::Mode::Standby(leader.map(|name| source(seen, &name)).transpose()?),
        };
        // Nobody could be told of another one.
        let name = if is_silent { application_name::Name::Kept } else { application_name::Name::Drawn };
        let writes = matches!(mode, jobs::Mode::Primary { .. });
        let (context, parameters, ceilings) = (
            self.context.clone(),
            cluster_parameters(&self.context, self.decoder.config()),
            self.known.ceilings.clone(),
        );
        self.begin(JobKind::Start, writes, |permit| jobs::start(context, permit, parameters, ceilings, mode, name))
    }

    /// Settings that this primary holds back until its standbys have as much.
    pub(super) fn held_back(&self, documents: &Documents) -> Vec<Finding> {
        let held = self.context.conf.held_back().into_iter().filter_map(|(setting, wanted)| {
            let short = documents.members.iter().filter(|(name, member)| {
                **name != self.member.settings().me
                    && member.pgha_capacity.get(&setting).is_some_and(|has| *has < wanted)
            });
            let members = short.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
            // The file is about to be written anew where everybody has as much by now.
            (!members.is_empty()).then(|| Finding::HeldBack { setting, value: wanted.to_string(), members })
        });
        held.collect()
    }

    /// Brings `postgresql.conf` up to date and makes a running Postgres take it; once more at the next turn where the disk does
    /// not do that in time.
    pub(super) async fn reload_postgres(&mut self) {
        let Some(vetted) = self.settings_care.vetted() else { return };
        let order = Order::Settings {
            vetted,
            ceilings: self.known.ceilings.clone(),
            floors: self.known.floors.clone(),
            loads_anyway: self.loads_anyway,
        };
        match self.order(order).await {
            Ok(answer) => {
                self.reload = false;
                self.loads_anyway = false;
                if let Answer::Floors(floors) = answer
                    && self.known.floors != floors
                {
                    self.known.floors = floors;
                    self.settings_care.changed();
                }
            }
            Err(error) if error.is::<Late>() => {
                self.complain_once("the update of the PostgreSQL configuration is delayed", &error)
            }
            Err(error) => {
                self.reload = false;
                tracing::error!(%error, "cannot update the PostgreSQL configuration");
            }
        }
    }

    /// A standby that is about to be promoted has no commits that wait, and mostly names nobody already. A reload would have each of
    /// its processes read the files, and recovery try the lost primary once more.
    async fn set_sync_names(&mut self, names: String, seen: &Seen) -> anyhow::Result<()> {
        let is_standby = seen.observation.postgres.standby().is_some();
        let mut settings = seen.heartbeat.iter().flat_map(|heartbeat| &heartbeat.settings);
        let names_nobody = settings.any(|it| it.name == "synchronous_standby_names" && it.value.is_empty());
        if is_standby && names_nobody && names.is_empty() {
            return Ok(());
        }
        self.order(Order::SyncNames(names)).await?;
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

    async fn drop_slots(&mut self, slots: &BTreeSet<SlotName>) -> anyhow::Result<()> {
        let sql = format!(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_get_replication_slots() \
              WHERE slot_name = ANY ({}) AND NOT active",
            array(slots)
        );
        Ok(self.probe.connection().execute(&sql, self.member.acting().patience(clock::now()).duration()).await?)
    }

    /// Commits that wait by the old `synchronous_standby_names` are released only when a standby of the new ones confirms something
    /// (`ProcessStandbyReplyMessage`, walsender.c). A standby that has everything confirms nothing until there is more, or until the
    /// walsender asks, after half of `wal_sender_timeout`: it gets something to confirm.
    fn release_commits_in_background(&self) {
        const BETWEEN: Duration = Duration::from_millis(50);
        const LOOKS: usize = 60;
        let context = Arc::clone(&self.context);
        tokio::spawn(async move {
            let mut connection =
                crate::postgres::client::heartbeat::Connection::new(&context.config, Duration::from_secs(1));
            let waiting = "SELECT pg_logical_emit_message(true, 'pgha', '')::text \
                           WHERE EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')";
            for _ in 0..LOOKS {
                // Without an answer they wait as long as they would have.
                let Ok(Some(_)) = connection.text(waiting).await else { break };
                tokio::time::sleep(BETWEEN).await;
            }
        });
    }

    fn checkpoint_in_background(&self) {
        let context = Arc::clone(&self.context);
        let wake = self.wake.clone();
        tokio::spawn(async move {
            let mut connection =
                crate::postgres::client::heartbeat::Connection::new(&context.config, Duration::from_secs(2));
            let sql = "SET statement_timeout = 0; CHECKPOINT";
            match connection.execute(sql, Duration::from_secs(600)).await {
                Ok(()) => wake.notify_one(),
                Err(error) => tracing::warn!(%error, "the checkpoint after the promotion failed"),
            }
        });
    }
}

fn source(seen: &Seen, name: &NodeName) -> anyhow::Result<Upstream> {
    upstream(&seen.documents, name).ok_or_else(|| anyhow::anyhow!("{name} has not published its PostgreSQL address"))
}

/// Removes data directories that nobody needs any more.
async fn remove_leftovers(context: Arc<Context>) {
    let alone = context.copying.lock().await;
    let (directories, data_dir) = (context.leftovers(), context.config.postgres.data_dir.clone());
    let removed = tokio::task::spawn_blocking(move || {
        let remove =
            |dir: &PathBuf| external::remove(dir, &[&data_dir]).map_err(|error| format!("{}: {error}", dir.display()));
        directories.iter().try_for_each(remove)
    });
    let removed = removed.await;
    drop(alone);
    if let Ok(Err(error)) = removed {
        tracing::warn!(%error, "cannot remove an obsolete data directory");
        tokio::time::sleep(REMOVED_AGAIN).await;
    }
}

/// Where the local history parted from the leader's.
fn divergence(context: &Context, seen: &Seen) -> Option<DivergencePoint> {
    let pgha_core::observation::Postgres::Stopped(control) = &seen.observation.postgres else {
        return None;
    };
    let Dcs::Seen(cluster) = &seen.observation.dcs else {
        return None;
    };
    if cluster.initialize != Initialize::Done(control.system_id) {
        return None;
    }
    let at = cluster.history.switches.end_of(control.timeline)?;
    Some(DivergencePoint { timeline: control.timeline, at, size: context.segment_size()? })
}

/// An SQL array. Slot names are letters, digits and underscores, by construction.
fn array(slots: &BTreeSet<SlotName>) -> String {
    let names: Vec<String> = slots.iter().map(|slot| format!("'{slot}'")).collect();
    format!("ARRAY[{}]::text[]", names.join(","))
}
