//! Creates and advances replication slots in the background, and reports failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::{Dcs, PermanentSlot, Postgres, Role};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::SlotName;
use pgha_core::wire::ClusterConfig;
use pgha_core::wire::site;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use postgres_protocol::escape::escape_literal;
use tokio::task::JoinHandle;

use super::observed::LoopInput;
use crate::context::Context;

/// Timeout of one slot operation.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The temporary slot with which a declared one is tried.
const TRIAL: &str = "pgha_trial_slot";

/// An operation on a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotOperation {
    /// By a primary, where the slot is new.
    Try,
    /// By a primary, once `status` lists the slot that it has tried.
    Create,
    /// By a standby, where the slot is behind.
    Advance,
}

/// The outcome for each slot.
type Outcomes = BTreeMap<SlotName, Result<(), String>>;

/// The running operation, and the failures.
#[derive(Debug, Default)]
pub(super) struct SlotWork {
    /// The logical slots whose loss a new primary would notice, and those that pgha does not keep.
    pub(super) usable: Option<BTreeSet<SlotName>>,
    /// See [`Slots::creatable`](pgha_core::observation::Slots::creatable).
    pub(super) creatable: BTreeSet<SlotName>,
    at_work: Option<(SlotOperation, JoinHandle<Outcomes>)>,
    failed: BTreeMap<SlotName, (SlotOperation, String)>,
}

impl SlotWork {
    /// Starts an operation unless one is running. The next iteration finds what is left to do.
    fn begin(&mut self, operation: SlotOperation, work: impl Future<Output = Outcomes> + Send + 'static) {
        self.take_outcomes();
        if self.at_work.is_none() {
            self.at_work = Some((operation, tokio::spawn(work)));
        }
    }

    fn take_outcomes(&mut self) {
        let Some((operation, work)) = self.at_work.take_if(|(_, work)| work.is_finished()) else { return };
        // It panicked, which has been logged.
        let Some(Ok(outcomes)) = work.now_or_never() else { return };
        for (slot, outcome) in outcomes {
            if operation == SlotOperation::Try && outcome.is_ok() {
                self.creatable.insert(slot.clone());
            } else {
                // A creation that has failed for the agent may have succeeded in the server.
                self.creatable.remove(&slot);
            }
            match outcome {
                Ok(()) => self.failed.remove(&slot),
                Err(why) => self.failed.insert(slot, (operation, why)),
            };
        }
    }

    /// The failures that still apply, given the server's role and its slots.
    fn findings(&mut self, role: &Role, is_kept: impl Fn(&SlotName) -> bool) -> Vec<Finding> {
        self.take_outcomes();
        let lasts = |slot: &SlotName, operation: SlotOperation| match role {
            Role::Primary(primary) => operation != SlotOperation::Advance && !primary.slots.has(slot),
            Role::Standby(standby) => operation == SlotOperation::Advance && standby.slots.has(slot),
        };
        self.failed.retain(|slot, (operation, _)| is_kept(slot) && lasts(slot, *operation));
        self.creatable.retain(|slot| is_kept(slot) && lasts(slot, SlotOperation::Try));
        let failed = self.failed.iter();
        failed.map(|(slot, (_, why))| Finding::PermanentSlotFails { slot: slot.clone(), why: why.clone() }).collect()
    }
}

impl SlotWork {
    /// Like a creation, a trial waits for every running transaction. No consumer can mistake its slot for the declared one.
    pub(super) fn try_logical(&mut self, context: &Arc<Context>, slots: BTreeMap<SlotName, PermanentSlot>) {
        let sql = |_: &SlotName, plugin: &str| {
            format!(
                "SELECT pg_create_logical_replication_slot('{TRIAL}', {plugin}, temporary => true); \
                 SELECT pg_drop_replication_slot('{TRIAL}')"
            )
        };
        self.begin(SlotOperation::Try, create_each(context.clone(), slots, sql));
    }

    /// Each trial allows one attempt, whose outcome may be newer than the observation that has led to this call.
    pub(super) fn create_logical(&mut self, context: &Arc<Context>, mut slots: BTreeMap<SlotName, PermanentSlot>) {
        self.take_outcomes();
        slots.retain(|name, _| self.creatable.contains(name));
        if self.at_work.is_some() || slots.is_empty() {
            return;
        }
        let failover = if context.config.postgres.version.has_failover_slots() { ", failover => true" } else { "" };
        let sql = move |name: &SlotName, plugin: &str| {
            // It must outlast a restart of the agent.
            format!(
                "SET client_connection_check_interval = 0; \
                 SELECT pg_create_logical_replication_slot('{name}', {plugin}{failover})"
            )
        };
        let creation = create_each(context.clone(), slots, sql);
        self.begin(SlotOperation::Create, async move {
            let outcomes = creation.await;
            for (name, _) in outcomes.iter().filter(|(_, outcome)| outcome.is_ok()) {
                tracing::info!(slot = %name, "created a permanent logical slot");
            }
            outcomes
        });
    }

    /// A logical slot reads all the WAL in between. Only in its own database can one be moved.
    pub(super) fn advance(&mut self, context: &Arc<Context>, slots: BTreeMap<SlotName, Lsn>) {
        let context = context.clone();
        self.begin(SlotOperation::Advance, async move {
            let mut outcomes = Outcomes::new();
            let mut default = Connection::new(&context.config, Duration::from_secs(5));
            for (name, position) in slots {
                let done = advance(&context, &mut default, &name, position).await;
                outcomes.insert(name, told("cannot be advanced on this member", done));
            }
            outcomes
        });
    }

    /// Slots with which something is wrong.
    pub(super) fn poll(&mut self, input: &LoopInput, config: Option<&ClusterConfig>) -> Vec<Finding> {
        let Postgres::Running(running) = &input.observation.postgres else { return Vec::new() };
        if let Dcs::Seen(cluster) = &input.observation.dcs {
            let own = input.observation.postgres.primary().into_iter().flat_map(|it| it.slots.logical.keys());
            let listed = cluster.status.recorded_slots().into_keys();
            self.usable = Some(listed.chain(own.filter(|slot| !cluster.may_keep(slot))).cloned().collect());
        }
        let settings = config.map(ClusterConfig::settings);
        let is_kept = |slot: &SlotName| {
            *slot == site::slot()
                || input.last_documents.status.undeclared_slots.contains_key(slot)
                || settings.is_some_and(|settings| settings.slots.contains_key(slot))
        };
        self.findings(&running.role, is_kept)
    }
}

/// Runs `sql`, which gets a slot's name and its quoted plugin, in the database of each slot.
async fn create_each(
    context: Arc<Context>,
    slots: BTreeMap<SlotName, PermanentSlot>,
    sql: impl Fn(&SlotName, &str) -> String + Send + 'static,
) -> Outcomes {
    let mut outcomes = Outcomes::new();
    for (name, kind) in slots {
        let PermanentSlot::Logical { database, plugin } = kind else { continue };
        let mut connection = Connection::to(&context.config, &database, Duration::from_secs(5));
        let statements = format!("SET statement_timeout = 0; {}", sql(&name, &escape_literal(&plugin)));
        let done = connection.execute(&statements, TIMEOUT).await;
        outcomes.insert(name, told("cannot be created on this member", done));
    }
    outcomes
}

async fn advance(context: &Context, default: &mut Connection, slot: &SlotName, to: Lsn) -> Result<(), QueryError> {
    let database = format!(
        "SELECT database::text FROM pg_replication_slots WHERE slot_name = '{slot}' AND database <> current_database()"
    );
    let sql = format!("SET statement_timeout = 0; SELECT pg_replication_slot_advance('{slot}', '{to}')");
    match default.text(&database).await? {
        Some(database) => {
            Connection::to(&context.config, &database, Duration::from_secs(5)).execute(&sql, TIMEOUT).await
        }
        None => default.execute(&sql, TIMEOUT).await,
    }
}

fn told(what: &str, done: Result<(), QueryError>) -> Result<(), String> {
    done.map_err(|error| format!("{what}: {error}"))
}

#[cfg(test)]
mod tests {
    use pgha_core::observation::{Primary, Slot, Slots};

    use super::*;

    #[tokio::test]
    async fn a_slot_that_cannot_be_made_is_told_until_it_is_there() {
        let slot = SlotName::parse("cdc").unwrap();
        let mut work = SlotWork::default();
        let outcomes = |outcome: Result<(), &str>| Outcomes::from([(slot.clone(), outcome.map_err(str::to_owned))]);
        let mut role = Role::Primary(Primary::default());
        let found = async |work: &mut SlotWork, outcome: Result<(), &str>, role: &Role| {
            let outcomes = outcomes(outcome);
            work.begin(SlotOperation::Create, async { outcomes });
            tokio::task::yield_now().await;
            work.findings(role, |_| true)
        };
        let told = [Finding::PermanentSlotFails { slot: slot.clone(), why: "x".to_owned() }];
        assert_eq!(found(&mut work, Err("x"), &role).await, told);
        assert_eq!(found(&mut work, Ok(()), &role).await, []);
        assert_eq!(found(&mut work, Err("x"), &role).await, told);
        assert_eq!(work.findings(&role, |_| false), [], "nobody asks for it any more");
        let Role::Primary(primary) = &mut role else { unreachable!() };
        primary.slots = Slots { logical: [(slot.clone(), Slot::default())].into(), ..Slots::default() };
        assert_eq!(found(&mut work, Err("x"), &role).await, [], "somebody has made it");
    }
}
