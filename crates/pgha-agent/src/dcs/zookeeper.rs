//! The ZooKeeper session behind rules of its own.
//!
//! A write that was sent may be done at any time, whatever its sender hears. Therefore: nothing is written while the
//! connection is not known to be well; one write is in flight at a time, and no other is begun before it is answered or its
//! connection is gone; its outcome is awaited even after the caller's deadline; every write of a leader checks the epoch; the
//! session is left to itself, so that no accident of this process gives a leadership away. It is ended by an agent that has
//! stopped its Postgres and leaves.
//!
//! The session moves to another server when its own is late with an answer (`pgha-zookeeper`). Before anything is read there
//! the server has caught up with what was written through the last one.
//!
//! Where members have certificates, the znodes are theirs: whoever could delete the leader's would make another member the primary.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pgha_core::config::Config;
use pgha_core::lease::renewal::{LastRenewal, Renewal, RenewalTracker};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_core::wire::{Paths, Znode};
use pgha_host::clock;
use pgha_member::acknowledgement::Acknowledgement;
use pgha_member::snapshot::{Snapshot, Stored};
use pgha_member::transaction::{Step, Transaction};
use pgha_zookeeper::{Access, Answer, Client, Error, Lifetime, Link, Links, Options, Query, Refusal, Stat};
use rustls::ClientConfig;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout_at;

use super::DcsError;
use super::health::{Health, Latency};

/// How long a server is waited for where there was none the last time.
const BRIEF: Duration = Duration::from_millis(100);

/// A watch that a server refuses to set is tried again after this.
const REFUSED: Duration = Duration::from_millis(200);

/// A server may take this long to end a session: a host that is shut down does not wait for it.
const LEAVING: Duration = Duration::from_secs(1);
/// Znodes that other programs make are looked for this often.
const CLOSE: Duration = Duration::from_secs(600);

/// The connection to the ensemble.
pub(crate) struct ZooKeeper {
    client: Client,
    links: Links,
    session_timeout: Duration,
    paths: Arc<Paths>,
    /// Who may use the znodes that this member makes.
    access: Access,
    /// The link whose server is known to have caught up.
    current: Option<Link>,
    in_flight: Option<InFlight>,
    acks: (mpsc::UnboundedSender<Acknowledgement>, mpsc::UnboundedReceiver<Acknowledgement>),
    changed: Arc<Notify>,
    renewals: Arc<Mutex<RenewalTracker>>,
    latency: Arc<Mutex<Latency>>,
    /// Whose znodes the last look found.
    members: Vec<String>,
    /// The last look found no server.
    unserved: bool,
}

/// A write that was sent.
struct InFlight {
    task: JoinHandle<()>,
    link: Link,
}

impl ZooKeeper {
    /// Begins to connect. To be called within a runtime of tokio.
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
            tokio::spawn(close(zookeeper.links.clone(), zookeeper.paths.clone()));
        }
        zookeeper
    }

    /// Leaves: the others need not wait until the session ends by itself.
    pub(crate) async fn leave(&self) {
        if let Some(link) = &self.current {
            let ended = tokio::time::timeout(LEAVING, link.end_session()).await;
            tracing::debug!(?ended, "closed the ZooKeeper session");
        }
    }

    /// Connections to servers that begin from now on have other certificates.
    pub(crate) fn renew(&self, tls: Option<Arc<ClientConfig>>) {
        self.client.renew(tls);
    }

    /// Watches are one-shot, and only wake the loop: what is there is read, not concluded from an event. Renewals do not
    /// even do that; they are taken note of. A server that is found wakes the loop, too.
    fn watch(&self) {
        for znode in [Znode::Leader, Znode::Failover, Znode::Config, Znode::Initialize] {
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

    /// The newest sign of life of a leader.
    pub(crate) fn last_renewal(&self) -> Option<LastRenewal> {
        lock(&self.renewals).last_renewal()
    }

    /// How it is.
    pub(crate) fn health(&self) -> Health {
        let slowest = Millis(u64::try_from(lock(&self.latency).slowest().as_millis()).unwrap_or(u64::MAX));
        Health { servers: self.client.servers(), slowest }
    }

    /// Reads everything, on another server where one does not answer.
    pub(crate) async fn read(&mut self, deadline: Duration) -> Result<Snapshot, DcsError> {
        let now = tokio::time::Instant::now();
        let until = now + deadline;
        // Where no server was found the last time the loop is told as soon as one is.
        let find_until = if self.unserved { until.min(now + BRIEF) } else { until };
        loop {
            let found = timeout_at(find_until, self.links.next()).await.ok().flatten();
            self.unserved = found.is_none();
            let link = found.ok_or(DcsError::Disconnected)?;
            match timeout_at(until, self.look_through(&link)).await {
                // What was read is lost, and nothing else.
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
            // It is a new cluster, or somebody has deleted the tree.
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

    /// Before anything else is done through a link, its server has caught up with all that this member has written.
    async fn take_up(&mut self, link: &Link) -> Result<(), DcsError> {
        if self.current.as_ref().is_some_and(|current| current.is(link)) {
            return Ok(());
        }
        // ZooKeeper clamps the timeout silently, and a leadership must not end with a shorter one.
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

    /// Does one write. After [`DcsError::Timeout`] it may still happen; until it is answered, or the session has left the
    /// server that it was sent to, no other is begun.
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
            // The ensemble may be back at an earlier state, whose renewals are older than what was seen.
            lock(&self.renewals).session_began();
        }
        answer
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

/// What is kept is whole at every moment, whoever panicked.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// All that a write needs while nobody waits for it any more.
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
        // The caller has given up; what has become of it shows at the next look.
        changed.notify_one();
    }
}

/// Does it, or nothing of it.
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

/// A step as ZooKeeper is asked for it.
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

/// Tells of a znode's state at first and after each change; and that there was one. As long as there is a client.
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

/// Takes from all others what somebody has made for anybody, or what is from before members had certificates.
async fn close(mut links: Links, paths: Arc<Paths>) {
    while let Some(link) = links.next().await {
        match close_tree(&link, &paths).await {
            Ok(()) | Err(Error::Lost) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot restrict the ACLs of all znodes of this cluster to its members")
            }
        }
        tokio::select! {
            () = link.gone() => {}
            () = tokio::time::sleep(CLOSE) => {}
        }
    }
}

async fn close_tree(link: &Link, paths: &Paths) -> Result<(), Error> {
    let (own, members) = (paths.own(), paths.members());
    let announced = match &link.read(&[Query::Children(members.clone())]).await?[..] {
        [Answer::Children(names)] => names.iter().map(|name| format!("{members}/{name}")).collect(),
        _ => Vec::new(),
    };
    let shared = Znode::SHARED.iter().map(|znode| paths.of(znode));
    for path in above(&own).chain(["/".to_owned(), own.clone(), members]).chain(shared).chain(announced) {
        link.close(&path).await?;
    }
    Ok(())
}

/// The znodes that a path is under, but for the root.
fn above(path: &str) -> impl Iterator<Item = String> {
    path.match_indices('/').skip(1).map(|(end, _)| path[..end].to_owned())
}

/// Makes the znodes that others are under.
async fn make_base(link: &Link, paths: &Paths, access: Access) -> Result<(), Error> {
    for path in [paths.members(), paths.own()] {
        for path in above(&path).chain([path.clone()]) {
            let data = Vec::new();
            let above = pgha_zookeeper::Step::Create { path, data, lifetime: Lifetime::Persistent, access };
            match link.write(&[above]).await {
                Ok(()) | Err(Error::RefusedStep { refusal: Refusal::NodeExists, .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// Reads everything in one request, which a server answers from one state (`FinalRequestProcessor`, since ZooKeeper 3.6);
/// in two where other members are there than `known`. It is refused where a znode is missing that others are under.
async fn read_tree(link: &Link, paths: &Paths, known: &mut Vec<String>) -> Result<Snapshot, Error> {
    let members = paths.members();
    loop {
        let fixed = [paths.own()].into_iter().chain(Znode::SHARED.iter().map(|znode| paths.of(znode)));
        let announced = known.iter().map(|name| format!("{members}/{name}"));
        let queries: Vec<Query> =
            [Query::Children(members.clone())].into_iter().chain(fixed.chain(announced).map(Query::Data)).collect();
        let mut answers = link.read(&queries).await?.into_iter();
        let mut names = answers.next().map(Answer::children).transpose()?.unwrap_or_default();
        names.sort_unstable();
        if names != *known {
            *known = names;
            continue;
        }
        let mut next = || -> Result<Option<Stored>, Error> {
            let data = answers.next().map(Answer::data).transpose()?.flatten();
            let stored = |(data, stat): (Vec<u8>, Stat)| Stored {
                data: data.into(),
                version: stat.version,
                modified: stat.modified,
                owner: stat.owner,
            };
            Ok(data.map(stored))
        };
        if next()?.is_none() {
            return Err(Error::Refused(Refusal::NoNode));
        }
        let mut snapshot = Snapshot { session: link.session(), ..Snapshot::default() };
        for znode in Znode::SHARED {
            snapshot.znodes.extend(next()?.map(|stored| (znode, stored)));
        }
        for name in names {
            let Some(stored) = next()? else { continue };
            match NodeName::try_from(name.as_str()) {
                Ok(member) => drop(snapshot.znodes.insert(Znode::Member(member), stored)),
                Err(_) => snapshot.strangers.push(name),
            }
        }
        return Ok(snapshot);
    }
}
