//! One turn of the loop as REST sees it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Bytes;
use pgha_core::config::Config;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::lease::renewal::RenewalId;
use pgha_core::lease::timing::Timing;
use pgha_core::observation::{JobKind, Promise};
use pgha_core::types::name::{Epoch, NodeName, SlotName};
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::{PatroniStatus, Takeover};
use pgha_core::wire::{MemberRole, MemberState};
use pgha_host::clock;
use pgha_member::announcement::Position;
use pgha_member::decode::Documents;
use pgha_member::service::Service;

use crate::dcs::Health;
use crate::monitors::staleness::Staleness;
use crate::postgres::client::heartbeat::{Archiver, Heartbeat};

/// One turn of the loop, for REST. Answers are made from it alone; they never wait for the loop.
#[derive(Debug, Clone)]
pub(crate) struct Published {
    /// When it was made.
    pub(crate) at: Instant,
    pub(crate) name: NodeName,
    pub(crate) timing: Timing,
    /// Whether clients may be sent here to write,
    pub(crate) service: Service,
    /// unless Postgres is about to stop.
    pub(crate) stopping: Arc<AtomicBool>,
    pub(crate) epoch: Option<Epoch>,
    /// Postgres answers.
    pub(crate) running: bool,
    pub(crate) staleness: Staleness,
    pub(crate) reason: Option<(Reason, jiff::Timestamp)>,
    /// What an operator should know beside that, and since when it has been so.
    pub(crate) findings: Arc<BTreeMap<Finding, jiff::Timestamp>>,
    pub(crate) watchdog: Cow<'static, str>,
    pub(crate) archiver: Archiver,
    pub(crate) status: PatroniStatus,
    /// The same as it is sent: balancers ask for it many times a second.
    pub(crate) status_text: Bytes,
    pub(crate) documents: Arc<Documents>,
    pub(crate) job: Option<JobKind>,
    /// The last slow action that failed, unless it has succeeded since.
    pub(crate) failed_job: Option<Arc<Failed>>,
    /// How far this member is, and when it looked.
    pub(crate) position: Option<Told>,
    /// Members that stream from this one and have no place here.
    pub(crate) without_place: BTreeSet<NodeName>,
    /// Places of the server by name: how many there are, and how many are taken.
    pub(crate) places: [(&'static str, u32, u32); 3],
    /// The server's replication slots, each with its `safe_wal_size`.
    pub(crate) slots: BTreeMap<SlotName, Option<i64>>,
    /// Nothing about this member itself keeps it from leading.
    pub(crate) can_lead: bool,
    /// How long a renewal of the leader's lease may be missing.
    pub(crate) patience: Option<Millis>,
    /// How it has last become the primary.
    pub(crate) takeover: Option<Arc<Takeover>>,
    /// What it has promised.
    pub(crate) promise: Option<Promise>,
    /// What Postgres runs with of the settings of which a standby must have as much as its primary.
    pub(crate) capacity: BTreeMap<String, u64>,
    /// What is asked for of them.
    pub(crate) wanted_capacity: BTreeMap<&'static str, u64>,
    /// Settings of `postgresql.conf` that this member has for itself.
    pub(crate) own_settings: BTreeSet<String>,
    /// How ZooKeeper is.
    pub(crate) zookeeper: Health,
}

/// A slow action that failed.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) job: JobKind,
    pub(crate) why: String,
    pub(crate) at: Instant,
}

/// How far this member is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Told {
    pub(crate) at: Position,
    /// It has left whom it streamed from.
    pub(crate) detached: bool,
    /// After which renewal it has left a leader that may live.
    pub(crate) left_after: Option<RenewalId>,
    /// Just before it looked.
    pub(crate) looked: Instant,
}

impl Published {
    /// Before the first look; with the lease that the agent before this one has left.
    pub(crate) fn new(config: &Config, lease: Option<Lease>) -> Self {
        let status = PatroniStatus::bare(MemberState::Starting, MemberRole::Uninitialized);
        Self {
            at: clock::now(),
            name: config.name.clone(),
            timing: config.timing(),
            service: Service::inherited(lease),
            epoch: None,
            stopping: Arc::default(),
            running: false,
            staleness: Staleness::default(),
            reason: None,
            findings: Arc::default(),
            watchdog: "unknown".into(),
            archiver: Archiver::default(),
            status_text: status.render().into(),
            status,
            documents: Arc::default(),
            job: None,
            failed_job: None,
            position: None,
            without_place: BTreeSet::new(),
            places: places(None),
            slots: BTreeMap::new(),
            can_lead: false,
            patience: None,
            takeover: None,
            promise: None,
            capacity: BTreeMap::new(),
            wanted_capacity: BTreeMap::new(),
            own_settings: BTreeSet::new(),
            zookeeper: Health::default(),
        }
    }

    /// Whether this member may be sent writes, now.
    pub(crate) fn is_primary(&self, now: Instant) -> bool {
        self.service.is_primary(now, &self.timing) && !self.is_stopping()
    }

    /// Whether new clients are not to come, because Postgres is about to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

/// What the places of a server are called, how many it has, and how many are taken.
pub(super) fn places(heartbeat: Option<&Heartbeat>) -> [(&'static str, u32, u32); 3] {
    let places = heartbeat.map(|it| it.places).unwrap_or_default();
    let senders = heartbeat.map_or(0, |it| it.replication.len());
    [
        ("connections", places.connections, places.clients),
        ("walsenders", places.senders, u32::try_from(senders).unwrap_or(u32::MAX)),
        ("slots", places.slots, places.slots_taken),
    ]
}
