//! What is known of each server: whether it serves, whether it leads, how long it takes to say so.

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

/// What a server does in its ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// It orders all writes.
    Leader,
    /// It votes for them.
    Follower,
    /// It only hears of them.
    Observer,
    /// It is the only one.
    Standalone,
}

impl Mode {
    /// As `ZooKeeper` writes it.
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

/// How a server is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerState {
    /// Nobody has asked it yet.
    Unknown,
    /// It serves; `None` where it does not say in which mode.
    Serves(Option<Mode>),
    /// It answers, and belongs to no ensemble that has a leader.
    Idle,
    /// It does not answer, and why.
    Unreachable(String),
}

impl ServerState {
    /// Whether it serves.
    pub fn serves(&self) -> bool {
        matches!(self, Self::Serves(_))
    }
}

/// A server, as last seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerStatus {
    /// Its `host:port`.
    pub address: String,
    /// How it is.
    pub state: ServerState,
    /// How long it took to say so.
    pub took: Option<Duration>,
    /// How often in a row it was asked how it is and did not serve.
    pub misses: u32,
    /// The session is on it.
    pub connected: bool,
    /// It was reached on the client's own host.
    pub is_local: bool,
}

/// Where a server is.
#[derive(Debug)]
struct Address {
    text: String,
    /// What its name was last resolved to, if it was reached there.
    resolved: Mutex<Vec<SocketAddr>>,
    /// It was reached on the client's own host.
    is_near: AtomicBool,
    handshakes: Handshakes,
}

/// All servers.
#[derive(Debug)]
pub(crate) struct Ensemble {
    addresses: Vec<Address>,
    statuses: Mutex<Arc<[ServerStatus]>>,
    /// For connections to come.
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

    /// Connections that begin from now on have other certificates.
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

    /// Whether the server was in no state to serve when it was last asked.
    pub(crate) fn is_bad(&self, server: usize) -> bool {
        matches!(lock(&self.statuses)[server].state, ServerState::Idle | ServerState::Unreachable(_))
    }

    /// Whether the server is on the client's own host.
    pub(crate) fn is_near(&self, server: usize) -> bool {
        self.addresses[server].is_near.load(Ordering::Relaxed)
    }

    /// Whether the server said that it serves when it was last asked.
    pub(crate) fn serves(&self, server: usize) -> bool {
        lock(&self.statuses)[server].state.serves()
    }

    /// The session is on this server now, which serves therefore, or on none.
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

    /// It could not be used, and why.
    pub(crate) fn failed(&self, server: usize, why: &io::Error) {
        self.change(|statuses| statuses[server].state = ServerState::Unreachable(why.to_string()));
    }

    /// It was asked how it is.
    fn asked(&self, server: usize, state: ServerState, took: Option<Duration>) {
        self.change(|statuses| {
            let status = &mut statuses[server];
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

    /// Asks all servers how they are, again and again.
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
                    Err(error) => ensemble.asked(server, ServerState::Unreachable(error.to_string()), None),
                }
            });
        }
        asked.join_all().await;
    }

    /// Asks a server how it is, over a connection that it closes then.
    pub(crate) async fn ask(&self, server: usize, mut stream: Stream, begun: Instant, patience: Duration) {
        let told = tokio::time::timeout(patience, async {
            stream.write_all(b"srvr").await?;
            stream.flush().await?;
            let mut text = Vec::new();
            match stream.take(LONGEST).read_to_end(&mut text).await {
                // By TLS, too, it just goes when it has answered.
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
                _ => Ok(text),
            }
        });
        match told.await.unwrap_or_else(|_| Err(late(patience))) {
            Ok(text) => self.asked(server, state(&String::from_utf8_lossy(&text)), Some(begun.elapsed())),
            Err(error) => self.asked(server, ServerState::Unreachable(error.to_string()), None),
        }
    }
}

impl Address {
    /// What was not sent when the connection is closed never will be: a write that its sender has given up must not arrive later.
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
        // Forgotten until it is reached there: a connection that is given up says nothing.
        let known = std::mem::take(&mut *lock(&self.resolved));
        if known.is_empty() { Ok(tokio::net::lookup_host(&self.text).await?.collect()) } else { Ok(known) }
    }
}

/// Between the addresses of one host that are tried at once: the first one that answers is enough as a rule.
const NEXT_ADDRESS: Duration = Duration::from_millis(50);

/// Connects to the first address that answers: one that nobody answers at does not hide the next.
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

/// Nothing that a server says of itself is longer.
const LONGEST: u64 = 4096;

pub(crate) fn late(patience: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {patience:?}"))
}

/// What is kept is whole at every moment, whoever panicked.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The answer to `srvr` (`ServerStats`, `AbstractFourLetterCommand` and `CommandExecutor` of `ZooKeeper` 3.8).
fn state(text: &str) -> ServerState {
    let mode = text.lines().find_map(|line| Mode::parse(line.strip_prefix("Mode: ")?.trim()));
    match mode {
        Some(mode) => ServerState::Serves(Some(mode)),
        None if text.contains("not currently serving requests") => ServerState::Idle,
        // A server that must not say is up at least.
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
