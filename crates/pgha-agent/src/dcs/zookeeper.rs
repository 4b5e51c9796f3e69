//! The agent's ZooKeeper session: reads, conditional writes and watches.
//!
//! A write that was sent can be applied at any later time, whatever its sender observes. So nothing is written unless
//! the connection is known to be healthy, only one write is in flight, its outcome is awaited even after the caller's
//! deadline, and every write of a leader checks the epoch. The session is closed only by an agent that has stopped
//! PostgreSQL, so that no accident of this process releases the leader lock.
//!
//! The session moves to another server if its own responds late (`pgha-zookeeper`). Before the first read there, that
//! server catches up with everything written through the previous one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pgha_core::config::Config;
use pgha_core::lease::renewal::{LastRenewal, Renewal, RenewalTracker};
use pgha_core::types::time::Millis;
use pgha_core::wire::{Paths, Znode};
use pgha_host::clock;
use pgha_member::acknowledgement::Acknowledgement;
use pgha_member::snapshot::Snapshot;
use pgha_member::transaction::{Step, Transaction};
use pgha_zookeeper::{Access, Client, Error, Lifetime, Link, Links, Options, Refusal, Stat, Survey};
use rustls::ClientConfig;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout_at;

use super::acl::restrict;
use super::error::DcsError;
use super::health::{Health, Latency};
use super::request_log::{self, RequestLog};
use super::tree::{make_base, read_tree};

/// How long a read waits for a server if the previous read found none.
const BRIEF: Duration = Duration::from_millis(100);

/// Delay before a rejected watch is set again.
const REFUSED: Duration = Duration::from_millis(200);

/// Timeout for closing the session, which must not delay the shutdown of a host.
const LEAVING: Duration = Duration::from_secs(1);

/// The connection to the ensemble.
pub(crate) struct ZooKeeper {
    client: Client,
    links: Links,
    session_timeout: Duration,
    paths: Arc<Paths>,
    /// The ACL of the znodes that this member creates.
    access: Access,
    /// The link whose server is known to have caught up.
    current: Option<Link>,
    in_flight: Option<InFlight>,
    acks: (mpsc::UnboundedSender<Acknowledgement>, mpsc::UnboundedReceiver<Acknowledgement>),
    changed: Arc<Notify>,
    renewals: Arc<Mutex<RenewalTracker>>,
    latency: Arc<Mutex<Latency>>,
    /// The members that the last read found.
    members: Vec<String>,
    /// The last read found no server.
    unserved: bool,
}

/// A write that was sent.
struct InFlight {
    task: JoinHandle<()>,
    link: Link,
}

impl ZooKeeper {
    /// Starts to connect. Needs a Tokio runtime.
    pub(crate) fn new(config: &Config, tls: Option<Arc<ClientConfig>>, changed: Arc<Notify>) -> Self {
        let timing = config.timing();
        let client = Client::start(&Options {
            servers: config.zookeeper.hosts.clone(),
            session_timeout: timing.session().duration(),
            patience: timing.late().duration(),
            survey: timing.heartbeat.duration() * 5,
            tls,
        });
        let closed = config.zookeeper.tls.as_ref().is_some_and(|tls| tls.required);
        let zookeeper = Self {
            links: client.links(),
            client,
            session_timeout: timing.session().duration(),
            paths: Arc::new(Paths::new(&config.namespace, &config.cluster)),
            access: if closed { Access::SameSubject } else { Access::Anyone },
            current: None,
            in_flight: None,
            acks: mpsc::unbounded_channel(),
            changed,
            renewals: Arc::default(),
            latency: Arc::default(),
            members: Vec::new(),
            unserved: false,
        };
        zookeeper.watch();
        if closed {
            tokio::spawn(restrict(zookeeper.links.clone(), zookeeper.paths.clone()));
        }
        zookeeper
    }

    /// Closes the session, so that the other members need not wait for it to expire.
    pub(crate) async fn leave(&self) {
        if let Some(link) = &self.current {
            let ended = tokio::time::timeout(LEAVING, link.end_session()).await;
            tracing::debug!(?ended, "closed the ZooKeeper session");
        }
    }

    pub(crate) fn request_log(&self) -> RequestLog {
        RequestLog { links: self.links.clone(), path: request_log::path(&self.paths), access: self.access }
    }

    /// Uses these certificates for future connections.
    pub(crate) fn renew(&self, tls: Option<Arc<ClientConfig>>) {
        self.client.renew(tls);
    }

    /// Watches are one-shot and only wake the loop, which then reads the state instead of inferring it from events.
    /// Lease renewals are recorded without waking it. A new connection wakes it, too.
    fn watch(&self) {
        for znode in [Znode::Leader, Znode::Failover, Znode::Config, Znode::Initialize, Znode::Restore, Znode::Upgrade]
        {
            let path = self.paths.of(&znode);
            let changed = self.changed.clone();
            tokio::spawn(watch(self.links.clone(), path, |_| {}, move || changed.notify_one()));
        }
        let renewals = self.renewals.clone();
        let renewed = move |status: Option<Stat>| match status {
            Some(status) => {
                lock(&renewals).renewed(Renewal { version: status.version, zxid: status.modified }, clock::now());
            }
            None => lock(&renewals).vanished(clock::now()),
        };
        tokio::spawn(watch(self.links.clone(), self.paths.of(&Znode::Status), renewed, || {}));
        let (mut links, changed) = (self.links.clone(), self.changed.clone());
        tokio::spawn(async move {
            while let Some(link) = links.next().await {
                changed.notify_one();
                link.troubled().await;
            }
        });
    }

    /// The latest lease renewal of any leader.
    pub(crate) fn last_renewal(&self) -> Option<LastRenewal> {
        lock(&self.renewals).last_renewal()
    }

    /// The state and the latency of the servers.
    pub(crate) fn health(&self) -> Health {
        let slowest = Millis(u64::try_from(lock(&self.latency).slowest().as_millis()).unwrap_or(u64::MAX));
        Health { servers: self.client.servers(), slowest }
    }

    /// A query of the servers' current state.
    pub(crate) fn survey(&self) -> Survey {
        self.client.survey()
    }

    /// Reads all znodes, from another server if the current one does not respond.
    pub(crate) async fn read(&mut self, deadline: Duration) -> Result<Snapshot, DcsError> {
        let now = tokio::time::Instant::now();
        let until = now + deadline;
        // The loop is woken as soon as a server is found, so it need not wait here again.
        let find_until = if self.unserved { until.min(now + BRIEF) } else { until };
        loop {
            let found = timeout_at(find_until, self.links.next()).await.ok().flatten();
            self.unserved = found.is_none();
            let link = found.ok_or(DcsError::Disconnected)?;
            match timeout_at(until, self.look_through(&link)).await {
                // A read can simply be repeated.
                Ok(Err(DcsError::Lost)) => {}
                Ok(seen) => return seen,
                Err(_) => {
                    lock(&self.latency).note(deadline, clock::now());
                    return Err(DcsError::Timeout(deadline));
                }
            }
        }
    }

    async fn look_through(&mut self, link: &Link) -> Result<Snapshot, DcsError> {
        self.take_up(link).await?;
        let begun = std::time::Instant::now();
        let tree = match read_tree(link, &self.paths, &mut self.members).await {
            // The cluster is new, or its znodes were deleted.
            Err(Error::Refused(Refusal::NoNode)) => {
                tokio::select! {
                    biased;
                    made = make_base(link, &self.paths, self.access) => made?,
                    () = link.gone() => return Err(DcsError::Lost),
                }
                read_tree(link, &self.paths, &mut self.members).await?
            }
            tree => tree?,
        };
        let now = clock::now();
        lock(&self.latency).note(begun.elapsed(), now);
        let mut renewals = lock(&self.renewals);
        renewals.led(tree.get(&Znode::Epoch).map(|epoch| epoch.version), now);
        match tree.get(&Znode::Status) {
            Some(status) => renewals.renewed(Renewal { version: status.version, zxid: status.modified }, now),
            None => renewals.missed(now),
        }
        drop(renewals);
        Ok(tree)
    }

    /// Before a connection is used, its server must catch up with everything that this member has written.
    async fn take_up(&mut self, link: &Link) -> Result<(), DcsError> {
        if self.current.as_ref().is_some_and(|current| current.is(link)) {
            return Ok(());
        }
        // ZooKeeper silently clamps the timeout, and the session must not expire before the lease does.
        let granted = link.session_timeout();
        if granted != self.session_timeout {
            return Err(DcsError::Other(format!(
                "requested a session timeout of {:?} and got {granted:?}: adjust tickTime, minSessionTimeout and maxSessionTimeout \
                 of the ensemble to allow timing.ttl",
                self.session_timeout
            )));
        }
        link.sync().await?;
        if self.current.as_ref().is_none_or(|current| current.session() != link.session()) {
            lock(&self.renewals).session_began();
        }
        self.current = Some(link.clone());
        Ok(())
    }

    /// Sends one transaction. After [`DcsError::Timeout`] it may still be applied, so no other is sent until it is
    /// answered or the session has left that server.
    pub(crate) async fn write(&mut self, transaction: Transaction, deadline: Duration) -> Result<(), DcsError> {
        if self.is_writing() {
            return Err(DcsError::InFlight);
        }
        let link = self.current.clone().filter(Link::is_well).ok_or(DcsError::Disconnected)?;
        let (answer, answered) = oneshot::channel();
        let task = tokio::spawn(send(Sending {
            link: link.clone(),
            paths: self.paths.clone(),
            access: self.access,
            transaction,
            acks: self.acks.0.clone(),
            latency: self.latency.clone(),
            changed: self.changed.clone(),
            answer,
        }));
        self.in_flight = Some(InFlight { task, link: link.clone() });
        let answer = tokio::select! {
            biased;
            answer = answered => answer.unwrap_or(Err(DcsError::Lost)),
            () = link.gone() => Err(DcsError::Lost),
            () = tokio::time::sleep(deadline) => return Err(DcsError::Timeout(deadline)),
        };
        self.in_flight = None;
        if matches!(&answer, Err(DcsError::Changed(Znode::Status))) {
            // The ensemble may have been restored to an earlier state, with older renewals than those already seen.
            lock(&self.renewals).session_began();
        }
        answer
    }

    /// Whether a quorum commits a transaction. It changes nothing, so it may arrive at any time. Version -1 matches every version.
    pub(crate) async fn commits(&self) -> bool {
        let check = [pgha_zookeeper::Step::Check { path: self.paths.of(&Znode::Epoch), version: -1 }];
        let mut links = self.links.clone();
        // The current server may have been lost with the primary's host.
        while let Some(link) = links.next().await {
            tokio::select! {
                () = link.gone() => {}
                done = link.write(&check) => return matches!(done, Ok(()) | Err(Error::RefusedStep { .. })),
            }
        }
        false
    }

    /// Whether a write has been sent and not been answered, and its connection is still there.
    pub(crate) fn is_writing(&self) -> bool {
        self.in_flight.as_ref().is_some_and(|it| !it.task.is_finished() && !it.link.is_gone())
    }

    /// Writes acknowledged since the last call.
    pub(crate) fn acknowledged(&mut self) -> Vec<Acknowledgement> {
        std::iter::from_fn(|| self.acks.1.try_recv().ok()).collect()
    }
}

/// The values are consistent at all times, so a panic elsewhere does not matter.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Everything that a write needs to complete after its caller has timed out.
struct Sending {
    link: Link,
    paths: Arc<Paths>,
    access: Access,
    transaction: Transaction,
    acks: mpsc::UnboundedSender<Acknowledgement>,
    latency: Arc<Mutex<Latency>>,
    changed: Arc<Notify>,
    answer: oneshot::Sender<Result<(), DcsError>>,
}

async fn send(Sending { link, paths, access, transaction, acks, latency, changed, answer }: Sending) {
    let sent = clock::now();
    let done = perform(&transaction, &link, &paths, access).await;
    let (now, late) = (clock::now(), link.is_gone());
    if !late {
        lock(&latency).note(now.since(sent).duration(), now);
    }
    if done.is_ok() {
        let _ = acks.send(Acknowledgement { proves: transaction.proves, sent, late });
    }
    if answer.send(done).is_err() {
        // The caller has timed out; the next read shows the outcome.
        changed.notify_one();
    }
}

/// Applies the transaction atomically.
async fn perform(transaction: &Transaction, link: &Link, paths: &Paths, access: Access) -> Result<(), DcsError> {
    let steps: Vec<_> = transaction.steps.iter().map(|step| request(step, paths, access)).collect();
    link.write(&steps).await.map_err(|error| match error {
        Error::RefusedStep { step, refusal: Refusal::BadVersion | Refusal::NodeExists | Refusal::NoNode } => {
            let refused = transaction.steps.get(step).map(|step| step.znode().clone());
            refused.map_or(DcsError::Lost, DcsError::Changed)
        }
        error => error.into(),
    })
}

/// Converts a step into a ZooKeeper operation.
fn request(step: &Step, paths: &Paths, access: Access) -> pgha_zookeeper::Step {
    let path = paths.of(step.znode());
    match step {
        Step::Check { version, .. } => pgha_zookeeper::Step::Check { path, version: *version },
        Step::Create { data, ephemeral, .. } => {
            let lifetime = if *ephemeral { Lifetime::Ephemeral } else { Lifetime::Persistent };
            pgha_zookeeper::Step::Create { path, data: data.to_vec(), lifetime, access }
        }
        Step::Set { data, version, .. } => pgha_zookeeper::Step::Set { path, data: data.to_vec(), version: *version },
        Step::Delete { .. } => pgha_zookeeper::Step::Delete { path },
    }
}

/// Calls `state` with a znode's metadata at first and after each change, and `changed` after each change. Runs as long
/// as the client.
async fn watch(mut links: Links, path: String, state: impl Fn(Option<Stat>), changed: impl Fn()) {
    while let Some(link) = links.next().await {
        match link.watch(&path).await {
            Ok((stat, watch)) => {
                state(stat);
                watch.fired().await;
                changed();
            }
            Err(Error::Lost) => {}
            Err(_) => tokio::time::sleep(REFUSED).await,
        }
    }
}
