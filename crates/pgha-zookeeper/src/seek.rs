//! The search for a server that serves: all are tried at once, and the first that takes the session has it. That of the client's own host
//! goes first: it is there for as long as the client is, whichever other host is lost.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::ensemble::{Ensemble, late};
use crate::protocol::Session;
use crate::stream::Stream;

/// What a search has found.
#[derive(Debug)]
pub(crate) enum Found {
    /// A server that has taken the session, or made one.
    Server { server: usize, stream: Stream, session: Session },
    /// The session has expired.
    Expired,
    /// Nobody can be reached, or those that can do not serve.
    Nobody {
        /// A server that serves others, by its own word, has refused this client.
        refused: bool,
        /// A server of the client's own host has closed the connection: it lives, and answers at once.
        near_lives: bool,
    },
}

/// How long a search waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// For a connection to come about.
    pub(crate) connect: Duration,
    /// The same once a server has refused: the ensemble is electing its leader, and soon it serves.
    pub(crate) refused: Duration,
    /// For a server that has one to take the session.
    pub(crate) handshake: Duration,
}

/// Servers that were tried at the same time, and what has come of it so far.
struct Attempts {
    ensemble: Arc<Ensemble>,
    connecting: JoinSet<(usize, io::Result<Stream>)>,
    /// Connected, and on other hosts: tried when no better one comes.
    others: VecDeque<(usize, Stream)>,
    /// Connected, but they did not serve when last asked: tried when nobody else is left for now.
    reserve: VecDeque<(usize, Stream)>,
    until: Instant,
}

/// Searches among these servers.
///
/// A session is taken up by one server at a time: it moves with each, and a connection that it has moved away from is closed
/// (`SessionMovedException`). A server that takes it has asked the leader whether it is alive: it has a way there, which a
/// follower that is cut off from its leader has not, although it goes on answering for `syncLimit` ticks.
pub(crate) async fn seek(
    ensemble: &Arc<Ensemble>,
    session: &Session,
    zxid: i64,
    servers: &[usize],
    limits: Limits,
) -> Found {
    let mut attempts = Attempts::begin(ensemble, servers, limits.connect);
    let (mut refused, mut near_lives) = (false, false);
    while let Some((server, mut stream)) = attempts.next().await {
        let taken = timeout(limits.handshake, take_up(&mut stream, session, zxid)).await;
        match taken.unwrap_or_else(|_| Err(late(limits.handshake))) {
            Ok(taken) if taken.id == 0 => return Found::Expired,
            Ok(session) => {
                attempts.ask_the_others(limits.connect);
                return Found::Server { server, stream, session };
            }
            // It closes the connection: it has lost its leader since it last said that it serves, or it has seen less than
            // this client.
            Err(error) if [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset].contains(&error.kind()) => {
                refused |= ensemble.serves(server);
                near_lives |= ensemble.is_near(server);
                attempts.until = attempts.until.min(Instant::now() + limits.refused);
            }
            Err(error) => ensemble.failed(server, &error),
        }
    }
    Found::Nobody { refused, near_lives }
}

impl Attempts {
    fn begin(ensemble: &Arc<Ensemble>, servers: &[usize], within: Duration) -> Self {
        let mut connecting = JoinSet::new();
        for server in servers.iter().copied() {
            let ensemble = ensemble.clone();
            connecting.spawn(async move { (server, ensemble.connect(server).await) });
        }
        let (others, reserve) = (VecDeque::new(), VecDeque::new());
        Self { ensemble: ensemble.clone(), connecting, others, reserve, until: Instant::now() + within }
    }

    /// The next server to be tried.
    async fn next(&mut self) -> Option<(usize, Stream)> {
        loop {
            let waits = self.others.is_empty() && self.reserve.is_empty();
            let soon = if waits { self.until } else { self.until.min(Instant::now() + A_MOMENT) };
            match timeout_at(soon, self.connecting.join_next()).await {
                Ok(Some(Ok((server, Ok(stream))))) if self.ensemble.is_bad(server) => {
                    self.reserve.push_back((server, stream));
                }
                Ok(Some(Ok((server, Ok(stream))))) if self.ensemble.is_near(server) => return Some((server, stream)),
                Ok(Some(Ok((server, Ok(stream))))) => self.others.push_back((server, stream)),
                Ok(Some(Ok((server, Err(error))))) => self.ensemble.failed(server, &error),
                Ok(Some(Err(_))) => {}
                Ok(None) | Err(_) => return self.others.pop_front().or_else(|| self.reserve.pop_front()),
            }
        }
    }

    /// The servers that were not needed say how they are, so that the next search knows.
    fn ask_the_others(mut self, patience: Duration) {
        tokio::spawn(async move {
            while let Some((server, stream)) = self.next().await {
                self.ensemble.ask(server, stream, Instant::now(), patience).await;
            }
        });
    }
}

/// A server that is better, and not much further away, is connected within this.
const A_MOMENT: Duration = Duration::from_millis(20);

/// Asks a server to take the session up, or to make one.
async fn take_up(stream: &mut Stream, session: &Session, zxid: i64) -> io::Result<Session> {
    stream.write_all(&session.request(zxid)).await?;
    stream.flush().await?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = u64::try_from(i32::from_be_bytes(length)).unwrap_or_default();
    let mut body = Vec::new();
    // The answer to this is short.
    stream.take(length.min(1024)).read_to_end(&mut body).await?;
    Session::read(&body).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Who connects to 127.0.0.2 does so from 127.0.0.1, as if that were another host.
    #[tokio::test]
    async fn the_server_of_the_clients_own_host_goes_first() {
        let listeners = ["127.0.0.2:0", "127.0.0.2:0", "127.0.0.1:0"].map(|at| TcpListener::bind(at).unwrap());
        let servers = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
        let ensemble = Arc::new(Ensemble::new(&servers, None));
        let next = async |servers: &[usize]| {
            let mut attempts = Attempts::begin(&ensemble, servers, Duration::from_secs(5));
            attempts.next().await.map(|(server, _)| server)
        };
        for _ in 0..20 {
            assert_eq!(next(&[0, 1, 2]).await, Some(2));
        }
        assert!(next(&[0, 1]).await.is_some_and(|server| server < 2), "the others serve as well");
        ensemble.failed(2, &late(Duration::ZERO));
        assert!(next(&[0, 1, 2]).await.is_some_and(|server| server < 2), "it did not serve");
    }
}
