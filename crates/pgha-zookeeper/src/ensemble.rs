//! The status of each server: whether it is serving, its mode, and its response time.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustls::ClientConfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use crate::handshake::Handshakes;
use crate::stream::{Stream, secure};

/// A server's role in its ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Orders all writes.
    Leader,
    /// Votes on writes.
    Follower,
    /// Replicates writes without voting.
    Observer,
    /// The only server.
    Standalone,
}

impl Mode {
    /// The spelling in the output of `srvr`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Standalone => "standalone",
        }
    }

    fn parse(word: &str) -> Option<Self> {
        [Self::Leader, Self::Follower, Self::Observer, Self::Standalone].into_iter().find(|mode| mode.word() == word)
    }
}

/// The state of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerState {
    /// Not queried yet.
    Unknown,
    /// Serving requests; `None` if it does not report its mode.
    Serves(Option<Mode>),
    /// The last status query timed out, but the server may only be busy: it was serving before, or carries the session.
    Late(Option<Mode>),
    /// Reachable, but not part of a quorum.
    Idle,
    /// Unreachable, with the error.
    Unreachable(String),
}

impl ServerState {
    /// Whether the server is serving requests.
    pub fn serves(&self) -> bool {
        matches!(self, Self::Serves(_))
    }
}

/// The last known status of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerStatus {
    /// Its `host:port`.
    pub address: String,
    /// Its state.
    pub state: ServerState,
    /// The response time of the last status query.
    pub took: Option<Duration>,
    /// The number of consecutive status queries that found it not serving.
    pub misses: u32,
    /// It carries the session.
    pub connected: bool,
    /// It runs on the client's own host.
    pub is_local: bool,
}

impl ServerStatus {
    /// The state after a status query that failed.
    fn after(&self, error: &io::Error) -> ServerState {
        match (&self.state, error.kind()) {
            (ServerState::Serves(mode), io::ErrorKind::TimedOut) => ServerState::Late(*mode),
            (ServerState::Late(mode), io::ErrorKind::TimedOut) if self.connected => ServerState::Late(*mode),
            _ => ServerState::Unreachable(error.to_string()),
        }
    }
}

/// The address of a server.
#[derive(Debug)]
struct Address {
    text: String,
    /// The cached DNS result, if the last connection to it succeeded.
    resolved: Mutex<Vec<SocketAddr>>,
    /// The server runs on the client's own host.
    is_near: AtomicBool,
    handshakes: Handshakes,
}

/// The servers' addresses and statuses.
#[derive(Debug)]
pub(crate) struct Ensemble {
    addresses: Vec<Address>,
    statuses: Mutex<Arc<[ServerStatus]>>,
    /// The TLS configuration for new connections.
    tls: Mutex<Option<Arc<ClientConfig>>>,
}

impl Ensemble {
    pub(crate) fn new(servers: &[String], tls: Option<Arc<ClientConfig>>) -> Self {
        let address = |text: &String| Address {
            text: text.clone(),
            resolved: Mutex::default(),
            is_near: AtomicBool::default(),
            handshakes: Handshakes::default(),
        };
        let unknown = |address: &String| ServerStatus {
            address: address.clone(),
            state: ServerState::Unknown,
            took: None,
            misses: 0,
            connected: false,
            is_local: false,
        };
        Self {
            addresses: servers.iter().map(address).collect(),
            statuses: Mutex::new(servers.iter().map(unknown).collect()),
            tls: Mutex::new(tls),
        }
    }

    /// Sets the TLS configuration for new connections.
    pub(crate) fn renew(&self, tls: Option<Arc<ClientConfig>>) {
        *lock(&self.tls) = tls;
    }

    pub(crate) fn len(&self) -> usize {
        self.addresses.len()
    }

    pub(crate) fn name(&self, server: usize) -> &str {
        &self.addresses[server].text
    }

    pub(crate) fn statuses(&self) -> Arc<[ServerStatus]> {
        lock(&self.statuses).clone()
    }

    /// Whether the server was late, unreachable or not serving at the last check.
    pub(crate) fn is_bad(&self, server: usize) -> bool {
        !matches!(lock(&self.statuses)[server].state, ServerState::Unknown | ServerState::Serves(_))
    }

    /// Whether the server is on the client's own host.
    pub(crate) fn is_near(&self, server: usize) -> bool {
        self.addresses[server].is_near.load(Ordering::Relaxed)
    }

    /// Whether the server was serving at the last check.
    pub(crate) fn serves(&self, server: usize) -> bool {
        lock(&self.statuses)[server].state.serves()
    }

    /// Records which server carries the session. That server is evidently serving.
    pub(crate) fn connected(&self, to: Option<usize>) {
        self.change(|statuses| {
            for (server, status) in statuses.iter_mut().enumerate() {
                status.connected = to == Some(server);
                if status.connected {
                    status.misses = 0;
                    if !status.state.serves() {
                        status.state = ServerState::Serves(None);
                    }
                }
            }
        });
    }

    /// Records a connection error.
    pub(crate) fn failed(&self, server: usize, why: &io::Error) {
        self.change(|statuses| statuses[server].state = ServerState::Unreachable(why.to_string()));
    }

    /// Records the result of a status query.
    fn asked(&self, server: usize, answer: io::Result<(ServerState, Duration)>) {
        self.change(|statuses| {
            let status = &mut statuses[server];
            let (state, took) = match answer {
                Ok((state, took)) => (state, Some(took)),
                Err(error) => (status.after(&error), None),
            };
            let misses = if state.serves() { 0 } else { status.misses.saturating_add(1) };
            (status.state, status.took, status.misses) = (state, took, misses);
            status.is_local = self.is_near(server);
        });
    }

    fn change(&self, change: impl FnOnce(&mut [ServerStatus])) {
        let mut statuses = lock(&self.statuses);
        change(Arc::make_mut(&mut statuses));
    }

    /// Connects to a server.
    pub(crate) async fn connect(&self, server: usize) -> io::Result<Stream> {
        let address = &self.addresses[server];
        let Some(tls) = lock(&self.tls).clone() else { return Ok(Box::new(address.connect().await?)) };
        if let Some(stream) = address.handshakes.resume().await {
            return Ok(stream);
        }
        let (socket, name) = (address.connect().await?, address.text.clone());
        address.handshakes.begin(async move { secure(socket, &name, tls).await }).await
    }

    /// Queries the status of all servers periodically.
    pub(crate) async fn survey(self: Arc<Self>, every: Duration, patience: Duration) {
        let mut times = tokio::time::interval(every);
        times.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            times.tick().await;
            self.ask_all(patience).await;
        }
    }

    /// Queries every server once.
    pub(crate) async fn ask_all(self: &Arc<Self>, patience: Duration) {
        let mut asked = JoinSet::new();
        for server in 0..self.len() {
            let ensemble = self.clone();
            asked.spawn(async move {
                let begun = Instant::now();
                let connected = tokio::time::timeout(patience, ensemble.connect(server)).await;
                match connected.unwrap_or_else(|_| Err(late(patience))) {
                    Ok(stream) => ensemble.ask(server, stream, begun, patience).await,
                    Err(error) => ensemble.asked(server, Err(error)),
                }
            });
        }
        asked.join_all().await;
    }

    /// Sends `srvr` to a server, which then closes the connection.
    pub(crate) async fn ask(&self, server: usize, mut stream: Stream, begun: Instant, patience: Duration) {
        let told = tokio::time::timeout(patience, async {
            stream.write_all(b"srvr").await?;
            stream.flush().await?;
            let mut text = Vec::new();
            match stream.take(LONGEST).read_to_end(&mut text).await {
                // After its response, the server closes the socket without a TLS `close_notify`.
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
                _ => Ok(text),
            }
        });
        let text = told.await.unwrap_or_else(|_| Err(late(patience)));
        self.asked(server, text.map(|text| (state(&String::from_utf8_lossy(&text)), begun.elapsed())));
    }
}

impl Address {
    /// Connects with a zero linger time, so that closing discards unsent data: a write that its sender has abandoned
    /// must not arrive later.
    async fn connect(&self) -> io::Result<TcpStream> {
        let resolved = self.resolve().await?;
        let socket = connect_to_any(&resolved).await?;
        *lock(&self.resolved) = resolved;
        let is_near = socket.local_addr()?.ip() == socket.peer_addr()?.ip();
        self.is_near.store(is_near, Ordering::Relaxed);
        socket.set_nodelay(true)?;
        socket.set_zero_linger()?;
        Ok(socket)
    }

    async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = self.text.parse() {
            return Ok(vec![address]);
        }
        // The cache is refilled only by a successful connection, so a failed or canceled attempt causes a new lookup.
        let known = std::mem::take(&mut *lock(&self.resolved));
        if known.is_empty() { Ok(tokio::net::lookup_host(&self.text).await?.collect()) } else { Ok(known) }
    }
}

/// The delay between connection attempts to the addresses of one host. The first address usually responds within it.
const NEXT_ADDRESS: Duration = Duration::from_millis(50);

/// Connects to the first address that responds, so that an unreachable address does not block the others.
async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut connecting = JoinSet::new();
    for (place, address) in (0..).zip(addresses.iter().copied()) {
        connecting.spawn(async move {
            tokio::time::sleep(NEXT_ADDRESS * place).await;
            TcpStream::connect(address).await
        });
    }
    let mut failed = io::Error::new(io::ErrorKind::NotFound, "its name has no address");
    while let Some(connected) = connecting.join_next().await {
        match connected {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => failed = error,
            Err(_) => {}
        }
    }
    Err(failed)
}

/// The size limit for a response to `srvr`.
const LONGEST: u64 = 4096;

pub(crate) fn late(patience: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {patience:?}"))
}

/// Ignores poisoning: the protected values are consistent at all times.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Parses the response to `srvr` (`ServerStats`, `AbstractFourLetterCommand` and `CommandExecutor` of `ZooKeeper` 3.8).
fn state(text: &str) -> ServerState {
    let mode = text.lines().find_map(|line| Mode::parse(line.strip_prefix("Mode: ")?.trim()));
    match mode {
        Some(mode) => ServerState::Serves(Some(mode)),
        None if text.contains("not currently serving requests") => ServerState::Idle,
        // The command is disabled, but the server is up.
        None if text.contains("not in the whitelist") => ServerState::Serves(None),
        None => ServerState::Unreachable("it closes connections".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_says_how_it_is() {
        let text = "Zookeeper version: 3.8.0\nLatency min/avg/max: 0/0.5/9\nReceived: 8\nSent: 7\nConnections: 1\n\
                    Outstanding: 0\nZxid: 0x100000007\nMode: leader\nNode count: 9\n";
        assert_eq!(state(text), ServerState::Serves(Some(Mode::Leader)));
        assert_eq!(state("This ZooKeeper instance is not currently serving requests\n"), ServerState::Idle);
        assert_eq!(state("srvr is not executed because it is not in the whitelist.\n"), ServerState::Serves(None));
        assert!(matches!(state(""), ServerState::Unreachable(_)), "its host is up, and it is not");
    }

    #[test]
    fn a_server_is_unreachable_after_a_refusal_or_a_second_timeout_unless_it_carries_the_session() {
        let (serves, is_late) = (ServerState::Serves(Some(Mode::Leader)), ServerState::Late(Some(Mode::Leader)));
        let ensemble = Ensemble::new(&["a", "b", "c", "d"].map(str::to_owned), None);
        let [slow, connected, refusing, never_seen] = [0, 1, 2, 3];
        let state = |server: usize| ensemble.statuses()[server].state.clone();
        let is_unreachable = |server| matches!(state(server), ServerState::Unreachable(_));
        let time_out = |server| ensemble.asked(server, Err(late(Duration::ZERO)));
        for server in [slow, connected, refusing] {
            ensemble.asked(server, Ok((serves.clone(), Duration::ZERO)));
        }
        ensemble.connected(Some(connected));

        [slow, connected, never_seen].into_iter().for_each(time_out);
        ensemble.asked(refusing, Err(io::ErrorKind::ConnectionRefused.into()));
        assert!(state(slow) == is_late && state(connected) == is_late);
        assert!(is_unreachable(refusing) && is_unreachable(never_seen));
        assert!(ensemble.is_bad(slow), "a search prefers the servers that answered");

        [slow, connected].into_iter().for_each(time_out);
        assert!(is_unreachable(slow) && state(connected) == is_late);
        ensemble.connected(None);
        time_out(connected);
        assert!(is_unreachable(connected));
    }

    #[tokio::test]
    async fn a_server_that_is_slow_to_agree_on_tls_gets_one_handshake() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(rustls::RootCertStore::empty())
            .with_no_client_auth();
        let ensemble = Ensemble::new(&[listener.local_addr().unwrap().to_string()], Some(Arc::new(tls)));
        for _ in 0..3 {
            assert!(tokio::time::timeout(Duration::from_millis(200), ensemble.connect(0)).await.is_err());
        }
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.incoming().map_while(Result::ok).count(), 1);
    }
}
