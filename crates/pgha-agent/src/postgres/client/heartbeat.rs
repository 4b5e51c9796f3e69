//! The heartbeat: what a running Postgres says of itself, over the Unix socket, within a deadline.
//!
//! One deadline holds for all that a question takes: to connect, to prepare, to ask. What has come about of that by then is kept
//! where it can be: a Postgres that is only slow is connected to in several looks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::try_join4;
use pgha_core::config::Config;
use pgha_core::diagnostics::overrides;
use pgha_core::observation::Places;
use pgha_core::observation::{Attachment, Primary, Sender, Slot, Slots, Standby, SynchronousCommit};
use pgha_core::postgres::parameters::OWNED_PARAMETERS;
use pgha_core::sync::Form;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{SlotName, StreamName, SystemId};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_postgres::Client;

use super::connector::Door;
pub(crate) use super::connector::QueryError;
use super::row::{Row, rows};

/// What a heartbeat found.
#[derive(Debug, Clone)]
pub(crate) struct Heartbeat {
    pub(crate) system_id: SystemId,
    pub(crate) timeline: Timeline,
    pub(crate) role: RoleSeen,
    pub(crate) started: String,
    /// When its files were last read.
    pub(crate) loaded: String,
    pub(crate) version: u32,
    pub(crate) pending_restart: bool,
    /// What it runs with of the settings of which a standby must have as much as its primary.
    pub(crate) capacity: BTreeMap<String, u64>,
    /// Settings that are watched, or that `ALTER SYSTEM` has set.
    pub(crate) settings: Vec<Setting>,
    pub(crate) archiver: Archiver,
    pub(crate) places: Places,
    /// Rows of `pg_stat_replication`, for `GET /patroni`; with the numbers of roles, whose names are in a table that may be
    /// locked.
    pub(crate) replication: Vec<pgha_core::wire::rest::Replication>,
    /// Walsenders of connections that have copied the name of a member's standby.
    pub(crate) borrowers: Vec<i32>,
    /// What no decision depends on, for each slot.
    pub(crate) slot_details: BTreeMap<SlotName, SlotDetails>,
    /// A checkpoint waits for the walsender of a slot that it invalidates.
    pub(crate) invalidation_waits: bool,
}

/// More columns of `pg_replication_slots`.
#[derive(Debug, Clone)]
pub(crate) struct SlotDetails {
    pub(crate) plugin: Option<String>,
    /// `safe_wal_size`; `None` without a limit, and for an invalidated slot.
    pub(crate) safe_bytes: Option<i64>,
    /// It retains more than half of `max_slot_wal_keep_size`.
    pub(crate) at_risk: bool,
}

/// A row of `pg_settings`.
#[derive(Debug, Clone)]
pub(crate) struct Setting {
    pub(crate) name: String,
    /// What a new session has.
    pub(crate) value: String,
    pub(crate) source: String,
    pub(crate) file: Option<String>,
    /// Only a start takes it.
    pub(crate) at_start: bool,
}

/// How WAL of a primary gets into the archive, in Unix time; 0 where it never did.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Archiver {
    /// When a segment was last archived.
    pub(crate) archived: u64,
    /// When that last failed.
    pub(crate) failed: u64,
}

/// The part that differs by role.
#[derive(Debug, Clone)]
pub(crate) enum RoleSeen {
    Primary(Primary),
    Standby {
        /// Which member `conninfo` means follows from the cluster's documents.
        standby: Standby,
        conninfo: String,
        replayed_at: Option<String>,
        /// Recovery waits for the archive.
        fetches: bool,
    },
}

impl RoleSeen {
    /// Patroni's word for it.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::Primary(_) => "primary",
            Self::Standby { .. } => "replica",
        }
    }
}

/// A connection kept open: opening one costs a process, and may fail when all places are taken. A second one, opened ahead,
/// goes on where the first one is ended, or serves a job.
#[derive(Debug)]
pub(crate) struct Connection {
    door: Door,
    deadline: Duration,
    opening: Option<Opening>,
    client: Option<Arc<Client>>,
    /// On their way; at the first heartbeat.
    preparing: Option<JoinHandle<Result<(), QueryError>>>,
    /// What each heartbeat asks is.
    prepared: bool,
    spare: Option<Client>,
    opening_spare: Option<Opening>,
}

/// A session on its way, however many questions are given up meanwhile. A login may wait for a lock on `pg_authid`: another one
/// would wait as well, and each takes a place, also when nobody waits for it any more.
#[derive(Debug)]
struct Opening(JoinHandle<Result<Client, QueryError>>);

impl Opening {
    fn begin(open: impl Future<Output = Result<Client, QueryError>> + Send + 'static) -> Self {
        Self(tokio::spawn(open))
    }

    async fn done(&mut self) -> Result<Client, QueryError> {
        (&mut self.0).await.map_err(|_| QueryError::Strange("connection"))?
    }
}

impl Drop for Opening {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// How many times the deadline of a question its preparation may take, before it is tried again.
const SLOW: u32 = 5;

/// A question that waits for a lock is refused after this part of the deadline: each of a heartbeat may wait.
const WAITING: u32 = 5;

// What each heartbeat asks. These are functions alone: the views of the same names look up roles and databases as well, and would
// wait for whoever has locked `pg_authid` or `pg_database`, as VACUUM FULL does. They are prepared, because planning costs Postgres
// more than to answer, and reads catalogs.

/// Whether replay waits for a session (`standby.c`), in SQL.
pub(crate) const REPLAY_WAITS: &str = "EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup'
    AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'))";

/// Whether recovery waits for `restore_command`, in SQL.
pub(crate) const FETCHES: &str = "EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event = 'RestoreCommand')";

// What comes last is evaluated last: no position of the WAL is older than the rest.
const STATE: &str = "
SELECT pg_is_in_recovery() AS standby,
       (SELECT system_identifier FROM pg_control_system()) AS system_id,
       (SELECT timeline_id FROM pg_control_checkpoint()) AS checkpoint_timeline,
       (SELECT min_recovery_end_timeline FROM pg_control_recovery()) AS recovery_timeline,
       CASE WHEN NOT pg_is_in_recovery() THEN pg_walfile_name(pg_current_wal_lsn()) END AS walfile,
       (SELECT received_tli FROM pg_stat_get_wal_receiver() WHERE status = 'streaming') AS received_timeline,
       EXISTS (SELECT FROM pg_stat_get_wal_receiver() WHERE status = 'streaming') AS streaming,
       EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'walreceiver') AS receiver,
       pg_last_wal_receive_lsn()::text AS received,
       pg_last_wal_replay_lsn()::text AS replayed,
       pg_last_xact_replay_timestamp()::text AS replayed_at,
       CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END AS paused,
       current_setting('primary_conninfo') AS conninfo,
       current_setting('synchronous_standby_names') AS sync_names,
       EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event = 'SyncRep') AS commits_wait,
       current_setting('server_version_num')::int AS version,
       current_setting('max_connections')::int AS connections,
       (SELECT count(*) FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend')::int AS clients,
       current_setting('superuser_reserved_connections')::int AS reserved,
       current_setting('max_wal_senders')::int AS wal_senders,
       current_setting('max_replication_slots')::int AS slots,
       (SELECT count(*) FROM pg_get_replication_slots())::int AS slots_taken,
       pg_postmaster_start_time()::text AS started,
       pg_conf_load_time()::text AS loaded,
       (SELECT extract(epoch FROM last_archived_time)::bigint FROM pg_stat_get_archiver()) AS archived,
       (SELECT extract(epoch FROM last_failed_time)::bigint FROM pg_stat_get_archiver()) AS archive_failed,
       coalesce((SELECT wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')
                   FROM pg_stat_get_activity(NULL) WHERE backend_type = 'checkpointer'), false) AS checkpointer_settled,
       coalesce((SELECT wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval')
                   FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup'), false) AS at_the_end,
       EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event = 'RecoveryApplyDelay') AS delayed,
       EXISTS (SELECT FROM pg_stat_get_activity(NULL)
                WHERE backend_type = 'checkpointer' AND wait_event = 'ReplicationSlotDrop') AS invalidation_waits,
       $1 AS conflict,
       $2 AS fetches,
       CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn()::text END AS flushed";

// A name alone is a setting that waits for a restart. What a role or a database has been given is in force for this session, and
// not for others: what the files say is.
const SETTINGS: &str = "
SELECT name, source, sourcefile AS file, context = 'postmaster' AS at_start, pending_restart,
       coalesce(CASE WHEN source IN ('database', 'user', 'database user') THEN coalesce(
         (SELECT setting FROM pg_show_all_file_settings() AS file WHERE lower(file.name) = lower(own.name) AND applied),
         boot_val) ELSE reset_val END, '') AS value,
       (name = ANY ($1) OR sourcefile LIKE '%/postgresql.auto.conf') IS TRUE AS watched
  FROM pg_show_all_settings() AS own
 WHERE pending_restart OR name = ANY ($1) OR sourcefile LIKE '%/postgresql.auto.conf'";

const SLOTS: &str = "
SELECT slot_name::text AS name, slot_type = 'logical' AS logical, active,
       (CASE slot_type WHEN 'logical' THEN confirmed_flush_lsn ELSE restart_lsn END)::text AS position,
       coalesce(wal_status = 'lost' OR (slot_type = 'physical' AND xmin IS NOT NULL AND pg_is_in_recovery()), false)
         AS spoilt,
       plugin::text AS plugin, hashtext(datoid::text || ' ' || plugin::text) AS source, safe_wal_size,
       coalesce(safe_wal_size < pg_size_bytes(current_setting('max_slot_wal_keep_size')) / 2, false) AS at_risk
  FROM pg_get_replication_slots() WHERE NOT temporary";

const SENDERS: &str = "
SELECT usesysid AS role, application_name, client_addr::text AS client_addr,
       coalesce(state, '') AS state, coalesce(sync_state, '') AS sync_state, coalesce(sync_priority, 0) AS sync_priority,
       flush_lsn::text AS flushed, write_lsn::text AS written, replay_lsn::text AS replayed,
       coalesce(extract(epoch FROM backend_start) * 1000000, 0)::bigint AS connected, pid,
       (SELECT slot_name::text FROM pg_get_replication_slots() AS slot WHERE slot.active_pid = session.pid) AS slot,
       EXISTS (SELECT FROM pg_stat_get_wal_senders() AS again
                WHERE again.pid = session.pid AND again.state IN ('catchup', 'streaming')) AS still_streams
  FROM pg_stat_get_wal_senders()
  JOIN (SELECT pid, usesysid, application_name, client_addr, backend_start FROM pg_stat_get_activity(NULL)) AS session
 USING (pid)";

/// Prepares what each heartbeat asks; once more where that was refused halfway.
fn preparation() -> String {
    let others = overrides::WATCHED.iter().chain(&overrides::CAPACITIES).chain(&["wal_level"]);
    let watched = OWNED_PARAMETERS.iter().chain(others).copied().collect::<Vec<_>>().join(",");
    let settings = SETTINGS.replace("$1", &format!("'{{{watched}}}'::text[]"));
    let state = STATE.replace("$1", REPLAY_WAITS).replace("$2", FETCHES);
    format!(
        "DEALLOCATE ALL; PREPARE settings AS {settings}; PREPARE senders AS {SENDERS}; PREPARE slots AS {SLOTS}; \
         PREPARE state AS {state}"
    )
}

impl Connection {
    /// For what is the same in every database.
    pub(crate) fn new(config: &Config, deadline: Duration) -> Self {
        Self::through(Door::anywhere(config), deadline)
    }

    /// To this database.
    pub(crate) fn to(config: &Config, database: &str, deadline: Duration) -> Self {
        Self::through(Door::to(config, database), deadline)
    }

    /// For the loop. `lost` is notified when the server ends a session: the next one is best opened before others take the place.
    pub(crate) fn of_the_loop(config: &Config, deadline: Duration, lost: Arc<Notify>) -> Self {
        Self::through(Door::of_the_loop(config, deadline / WAITING, lost), deadline)
    }

    fn through(door: Door, deadline: Duration) -> Self {
        Self {
            door,
            deadline,
            opening: None,
            client: None,
            preparing: None,
            prepared: false,
            spare: None,
            opening_spare: None,
        }
    }

    async fn open(&mut self) -> Result<Arc<Client>, QueryError> {
        if let Some(client) = self.client.as_ref().filter(|client| !client.is_closed()) {
            return Ok(client.clone());
        }
        (self.client, self.preparing, self.prepared) = (None, None, false);
        let client = match self.take_spare() {
            Some(client) => client,
            None => self.opened().await?,
        };
        Ok(self.client.insert(Arc::new(client)).clone())
    }

    async fn opened(&mut self) -> Result<Client, QueryError> {
        let opening = self.opening.get_or_insert_with(|| {
            let door = self.door.clone();
            Opening::begin(async move { door.open().await })
        });
        let opened = opening.done().await;
        self.opening = None;
        opened
    }

    async fn prepare(&mut self, client: &Arc<Client>) -> Result<(), QueryError> {
        if self.prepared {
            return Ok(());
        }
        let preparing = self.preparing.get_or_insert_with(|| {
            let (client, deadline) = (client.clone(), self.deadline * SLOW);
            tokio::spawn(async move { within(deadline, client.batch_execute(&preparation())).await })
        });
        let prepared = preparing.await;
        self.preparing = None;
        prepared.map_err(|_| QueryError::Strange("statement"))??;
        self.prepared = true;
        Ok(())
    }

    /// Opens the second connection in the background, unless it is there.
    pub(crate) fn keep_spare(&mut self) {
        self.spare = self.take_spare();
        if self.spare.is_none() && self.opening_spare.is_none() {
            let door = self.door.clone();
            self.opening_spare = Some(Opening::begin(async move {
                let opened = door.open_as_client().await;
                opened.inspect_err(|error| tracing::debug!(%error, "cannot open the spare connection to PostgreSQL"))
            }));
        }
    }

    fn take_spare(&mut self) -> Option<Client> {
        if let Some(mut opened) = self.opening_spare.take_if(|opening| opening.0.is_finished())
            && let Some(Ok(client)) = opened.done().now_or_never()
        {
            self.spare = Some(client);
        }
        self.spare.take().filter(|client| !client.is_closed())
    }

    /// Whether a login has not come to its end.
    pub(crate) fn is_opening(&self) -> bool {
        self.opening.is_some()
    }

    /// A connection for a job: the second one, where it is there.
    pub(crate) fn lend(&mut self, deadline: Duration) -> Self {
        let client = self.take_spare().map(Arc::new);
        Self { client, ..Self::through(self.door.clone(), deadline) }
    }

    /// Forgets the connections: their Postgres is gone.
    pub(crate) fn close(&mut self) {
        self.end_session();
        self.spare = None;
        self.opening_spare = None;
    }

    /// Forgets the first connection.
    fn end_session(&mut self) {
        self.client = None;
        self.prepared = false;
        self.opening = None;
        self.preparing.take().inspect(JoinHandle::abort);
    }

    /// Opens it, if it is not open: what is asked next is sent at once.
    pub(crate) async fn ready(&mut self) -> Result<(), QueryError> {
        within(self.deadline, self.open()).await.map(drop)
    }

    /// Runs statements that return nothing.
    pub(crate) async fn execute(&mut self, sql: &str, deadline: Duration) -> Result<(), QueryError> {
        self.ask(deadline, async |client: &Client| client.batch_execute(sql).await).await
    }

    /// One text value, or none.
    pub(crate) async fn text(&mut self, sql: &str) -> Result<Option<String>, QueryError> {
        let answer = self.ask(self.deadline, async |client: &Client| client.simple_query(sql).await).await?;
        rows(answer).first().map_or(Ok(None), Row::first)
    }

    /// All rows. A walsender does not answer this, so the connection has to be one [`Self::to`] a database.
    pub(crate) async fn rows(&mut self, sql: &str) -> Result<Vec<tokio_postgres::Row>, QueryError> {
        self.ask(self.deadline, async |client: &Client| client.query(sql, &[]).await).await
    }

    /// Asks, all within `deadline`. What is asked later would wait behind a question that was not answered, so that one leaves
    /// no connection.
    async fn ask<T>(
        &mut self,
        deadline: Duration,
        question: impl AsyncFnOnce(&Client) -> Result<T, tokio_postgres::Error>,
    ) -> Result<T, QueryError> {
        let ends = tokio::time::Instant::now() + deadline;
        let client = within(deadline, self.open()).await?;
        let left = ends.saturating_duration_since(tokio::time::Instant::now());
        let answer = within(left, question(&client)).await;
        if let Err(QueryError::Timeout(_)) = answer {
            self.end_session();
            return Err(QueryError::Timeout(deadline));
        }
        answer
    }

    /// Looks, within `deadline`.
    pub(crate) async fn heartbeat(&mut self, deadline: Duration) -> Result<Heartbeat, QueryError> {
        let ends = tokio::time::Instant::now() + deadline;
        let seen = self.look(deadline).await;
        if seen.as_ref().is_err_and(QueryError::is_lost) {
            // Somebody has ended the session. The second one goes on.
            return self.look(ends.saturating_duration_since(tokio::time::Instant::now())).await;
        }
        seen
    }

    async fn look(&mut self, deadline: Duration) -> Result<Heartbeat, QueryError> {
        let mut asked = false;
        let seen = within(deadline, async {
            let client = self.open().await?;
            self.prepare(&client).await?;
            asked = true;
            // Sent at once, and executed in the order in which they are first polled: a position that is read after the
            // standbys' states is not older than they are.
            let looks = try_join4(
                client.simple_query("EXECUTE settings"),
                client.simple_query("EXECUTE senders"),
                client.simple_query("EXECUTE slots"),
                client.simple_query("EXECUTE state"),
            );
            let (settings, senders, slots, state) = looks.await?;
            let state = rows(state).pop().ok_or(QueryError::Strange("state"))?;
            read(&state, &rows(senders), &rows(slots), &rows(settings))
        })
        .await;
        let on_its_way = !asked && matches!(seen, Err(QueryError::Timeout(_)));
        if seen.as_ref().is_err_and(|error| !error.is_answer()) && !on_its_way {
            self.end_session();
        }
        seen
    }
}

async fn within<T, E>(deadline: Duration, work: impl Future<Output = Result<T, E>>) -> Result<T, QueryError>
where
    QueryError: From<E>,
{
    match tokio::time::timeout(deadline, work).await {
        Ok(done) => Ok(done?),
        Err(_) => Err(QueryError::Timeout(deadline)),
    }
}

fn setting(row: &Row) -> Result<Option<Setting>, QueryError> {
    if !row.try_get::<bool>("watched")? {
        return Ok(None);
    }
    Ok(Some(Setting {
        name: row.try_get("name")?,
        value: row.try_get("value")?,
        source: row.try_get("source")?,
        file: row.try_get("file")?,
        at_start: row.try_get("at_start")?,
    }))
}

/// As sessions have it that do not set another.
fn synchronous_commit(settings: &[Setting]) -> Option<SynchronousCommit> {
    let setting = settings.iter().find(|setting| setting.name == "synchronous_commit")?;
    SynchronousCommit::parse(&setting.value)
}

fn capacity(settings: &[Setting]) -> BTreeMap<String, u64> {
    let known = settings.iter().filter(|setting| overrides::CAPACITIES.contains(&setting.name.as_str()));
    known.filter_map(|setting| Some((setting.name.clone(), setting.value.parse().ok()?))).collect()
}

fn read(state: &Row, senders: &[Row], slots: &[Row], settings: &[Row]) -> Result<Heartbeat, QueryError> {
    let pending_restart = settings.iter().any(|row| row.try_get("pending_restart").unwrap_or(false));
    let settings: Vec<Setting> =
        settings.iter().filter_map(|row| setting(row).transpose()).collect::<Result<_, _>>()?;
    let lsn = |name: &'static str| -> Result<Lsn, QueryError> {
        let text: Option<String> = state.try_get(name)?;
        text.map_or(Ok(Lsn::INVALID), |text| text.parse().map_err(|_| QueryError::Strange(name)))
    };
    let unix_time = |name: &'static str| -> Result<u64, QueryError> {
        let seconds: Option<i64> = state.try_get(name)?;
        Ok(seconds.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or(0))
    };
    let number = |name: &'static str| -> Result<u32, QueryError> {
        Ok(u32::try_from(state.try_get::<i32>(name)?).unwrap_or_default())
    };
    let standby: bool = state.try_get("standby")?;
    let system_id: i64 = state.try_get("system_id")?;
    let checkpoint_timeline: i32 = state.try_get("checkpoint_timeline")?;
    let replication = senders.iter().map(replication_row).collect::<Result<Vec<_>, _>>()?;
    let borrowers = borrowers(senders)?;
    let (slots, slot_details) = read_slots(slots)?;
    let (timeline, role) = if standby {
        let recovery: Option<i32> = state.try_get("recovery_timeline")?;
        let received: Option<i32> = state.try_get("received_timeline")?;
        let newest = [Some(checkpoint_timeline), recovery, received].into_iter().flatten().max();
        let got = lsn("received")?;
        let at_the_end: bool = state.try_get("at_the_end")?;
        let conninfo: String = state.try_get("conninfo")?;
        let standby = Standby {
            received: got,
            replayed: lsn("replayed")?,
            // A walreceiver is started where the WAL on disk ends. Without one the startup process says what it waits for.
            complete: got != Lsn::INVALID || at_the_end,
            streaming: state.try_get("streaming")?,
            upstream: None,
            attachment: if !conninfo.is_empty() {
                Attachment::Attached
            } else if state.try_get("conflict")? {
                Attachment::Blocked
            } else if state.try_get("receiver")? {
                Attachment::Attached
            } else if at_the_end {
                Attachment::Detached
            } else {
                Attachment::Detaching
            },
            slots,
            checkpoint_pending: received > recovery.max(Some(checkpoint_timeline)),
            paused: state.try_get("paused")?,
            shortage: None,
            delayed: state.try_get("delayed")?,
        };
        let (replayed_at, fetches) = (state.try_get("replayed_at")?, state.try_get("fetches")?);
        let role = RoleSeen::Standby { standby, conninfo, replayed_at, fetches };
        (u32::try_from(newest.unwrap_or_default()).unwrap_or_default(), role)
    } else {
        // The control file shows a new timeline only after its first checkpoint; the name of the WAL file at once.
        let walfile: String = state.try_get("walfile")?;
        let timeline = walfile.get(..8).and_then(|hex| u32::from_str_radix(hex, 16).ok());
        let timeline = timeline.ok_or(QueryError::Strange("walfile"))?;
        let primary = Primary {
            flushed: lsn("flushed")?,
            sync_names: state.try_get("sync_names")?,
            synchronous_commit: synchronous_commit(&settings).ok_or(QueryError::Strange("synchronous_commit"))?,
            commits_wait: state.try_get("commits_wait")?,
            checkpointer_settled: state.try_get("checkpointer_settled")?,
            senders: senders.iter().map(sender).collect::<Result<_, _>>()?,
            slots,
            checkpoint_pending: u32::try_from(checkpoint_timeline).unwrap_or_default() < timeline,
        };
        (timeline, RoleSeen::Primary(primary))
    };
    Ok(Heartbeat {
        system_id: SystemId(system_id.cast_unsigned()),
        timeline: Timeline(timeline),
        role,
        started: state.try_get("started")?,
        loaded: state.try_get("loaded")?,
        version: number("version")?,
        places: Places {
            reserved: number("reserved")?,
            senders: number("wal_senders")?,
            slots: number("slots")?,
            slots_taken: number("slots_taken")?,
            connections: number("connections")?,
            clients: number("clients")?,
        },
        pending_restart,
        capacity: capacity(&settings),
        settings,
        // What a standby remembers of the time when it was a primary is nobody's trouble any more.
        archiver: if standby {
            Archiver::default()
        } else {
            Archiver { archived: unix_time("archived")?, failed: unix_time("archive_failed")? }
        },
        replication,
        borrowers,
        slot_details,
        invalidation_waits: state.try_get("invalidation_waits")?,
    })
}

/// Whether a connection streams under the name of a member's standby, and not through that member's slot. Each standby has its
/// own (`primary_slot_name`), and holds it before it streams (`StartReplication`).
fn is_borrowed(row: &Row) -> Result<bool, QueryError> {
    let streams = matches!(row.try_get::<String>("state")?.as_str(), "catchup" | "streaming");
    let slot: Option<String> = row.try_get("slot")?;
    let stream = StreamName::parse(&row.try_get::<String>("application_name")?).filter(|_| streams);
    Ok(stream.is_some_and(|stream| slot.as_deref() != Some(stream.member().slot().as_str())))
}

/// The walsenders that are to be ended for that. A member's own gives its slot up at the end of each timeline (`StartReplication`), perhaps
/// between the look at its state and that at the slots: so its state is read once more after both.
fn borrowers(senders: &[Row]) -> Result<Vec<i32>, QueryError> {
    let mut pids = Vec::new();
    for row in senders {
        if is_borrowed(row)? && row.try_get("still_streams")? {
            pids.push(row.try_get("pid")?);
        }
    }
    Ok(pids)
}

fn sender(row: &Row) -> Result<Sender, QueryError> {
    let position = |name: &'static str| -> Result<Lsn, QueryError> {
        let text: Option<String> = row.try_get(name)?;
        Ok(text.and_then(|text| text.parse().ok()).unwrap_or(Lsn::INVALID))
    };
    Ok(Sender {
        name: row.try_get("application_name")?,
        borrowed: is_borrowed(row)?,
        client: row.try_get("client_addr")?,
        connected: row.try_get::<i64>("connected")?.unsigned_abs(),
        streaming: row.try_get::<String>("state")? == "streaming",
        // See `pgha_core::sync`: the priority is the walsender's own, `sync_state` is not.
        named: match row.try_get::<i32>("sync_priority")? {
            ..=0 => None,
            1 => Some(Form::Any),
            _ => Some(Form::First),
        },
        flushed: position("flushed")?,
        written: position("written")?,
        replayed: position("replayed")?,
    })
}

fn read_slots(rows: &[Row]) -> Result<(Slots, BTreeMap<SlotName, SlotDetails>), QueryError> {
    let (mut slots, mut details) = (Slots::default(), BTreeMap::new());
    for row in rows {
        let Some(name) = SlotName::parse(&row.try_get::<String>("name")?) else { continue };
        let position: Option<String> = row.try_get("position")?;
        let position = position.and_then(|text| text.parse().ok()).unwrap_or(Lsn::INVALID);
        let slot = Slot {
            active: row.try_get("active")?,
            invalidated: row.try_get("spoilt")?,
            position,
            source: row.try_get("source")?,
        };
        let (plugin, safe_bytes) = (row.try_get("plugin")?, row.try_get("safe_wal_size")?);
        details.insert(name.clone(), SlotDetails { plugin, safe_bytes, at_risk: row.try_get("at_risk")? });
        let kind = if row.try_get("logical")? { &mut slots.logical } else { &mut slots.physical };
        kind.insert(name, slot);
    }
    Ok((slots, details))
}

fn replication_row(row: &Row) -> Result<pgha_core::wire::rest::Replication, QueryError> {
    Ok(pgha_core::wire::rest::Replication {
        // See `Heartbeat::replication`.
        usename: row.try_get("role")?,
        application_name: row.try_get("application_name")?,
        client_addr: row.try_get("client_addr")?,
        state: row.try_get("state")?,
        sync_state: row.try_get("sync_state")?,
        sync_priority: row.try_get("sync_priority")?,
    })
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    const DEADLINE: Duration = Duration::from_millis(200);

    /// A server that accepts connections, and what it does with each.
    struct Server {
        dir: tempfile::TempDir,
        accepted: Arc<AtomicUsize>,
    }

    impl Server {
        fn new(serve: impl Fn(UnixStream) + Send + 'static) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let listener = UnixListener::bind(dir.path().join(".s.PGSQL.5432")).unwrap();
            let accepted = Arc::new(AtomicUsize::new(0));
            let counted = accepted.clone();
            std::thread::spawn(move || {
                for stream in listener.incoming().map_while(Result::ok) {
                    counted.fetch_add(1, Ordering::SeqCst);
                    serve(stream);
                }
            });
            Self { dir, accepted }
        }

        fn connection(&self) -> Connection {
            let text = format!(
                "cluster = 'main'\nname = 'db1'\n[zookeeper]\nhosts = ['a:1']\n[rest]\nadvertise = 'a:1'\n\
                 [postgres]\nadvertise = 'a:5432'\nport = 5432\nsocket_dir = '{}'\n",
                self.dir.path().display()
            );
            Connection::new(&Config::parse(&text).unwrap(), DEADLINE)
        }
    }

    /// Like a postmaster that is stopped.
    #[tokio::test]
    async fn a_look_at_a_server_that_says_nothing_takes_one_deadline_and_one_connection() {
        let held = std::sync::Mutex::new(Vec::new());
        let server = Server::new(move |stream| held.lock().unwrap().push(stream));
        let mut connection = server.connection();
        for _ in 0..3 {
            let begun = std::time::Instant::now();
            assert!(matches!(connection.heartbeat(DEADLINE).await, Err(QueryError::Timeout(_))));
            assert!(begun.elapsed() < DEADLINE * 2, "{:?}", begun.elapsed());
        }
        assert_eq!(server.accepted.load(Ordering::SeqCst), 1);
    }

    /// Each step takes less than a deadline, all of them together more.
    #[tokio::test]
    async fn a_server_that_is_only_slow_is_connected_to_in_several_looks() {
        let server = Server::new(|mut stream| {
            std::thread::spawn(move || {
                let mut buffer = [0; 8192];
                // To the request for TLS: no. To the startup message: AuthenticationOk and ReadyForQuery.
                for answer in [&b"N"[..], b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I"] {
                    let _ = stream.read(&mut buffer);
                    std::thread::sleep(DEADLINE * 3 / 4);
                    let _ = stream.write_all(answer);
                }
                // It stays mute.
                let _ = stream.read(&mut buffer);
                let _ = stream.read(&mut buffer);
            });
        });
        let mut connection = server.connection();
        assert!(matches!(connection.ready().await, Err(QueryError::Timeout(_))));
        connection.ready().await.unwrap();
        assert_eq!(server.accepted.load(Ordering::SeqCst), 1);
        // What was asked and not answered leaves no connection to wait behind.
        assert!(matches!(connection.text("SELECT 1").await, Err(QueryError::Timeout(_))));
        assert!(matches!(connection.text("SELECT 1").await, Err(QueryError::Timeout(_))));
        assert_eq!(server.accepted.load(Ordering::SeqCst), 2);
    }
}
