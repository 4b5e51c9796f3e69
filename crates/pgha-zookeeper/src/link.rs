//! One connection to one server, which carries the session.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::jute::{self, Decoder, Malformed};
use crate::protocol::{self, Access, Answer, EVENT, Header, Query, Refusal, Request, Session, Stat, Step};
use crate::stream::{Received, Stream, exchange};

/// Why a request failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The outcome is unknown: the request may have been applied, or may be applied later.
    #[error("the connection to ZooKeeper was lost before the response arrived")]
    Lost,
    /// The server rejected the request.
    #[error("ZooKeeper refused: {0}")]
    Refused(Refusal),
    /// The server rejected the transaction, and applied none of its steps.
    #[error("ZooKeeper refused step {step}: {refusal}")]
    RefusedStep {
        /// The index of the first step that failed.
        step: usize,
        /// The server's error.
        refusal: Refusal,
    },
    /// The response could not be parsed, so the outcome is unknown.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// The state of a link. It only advances, except from `Doubtful` back to `Well`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    /// Responses arrive in time.
    Well,
    /// A response is overdue.
    Doubtful,
    /// The session has moved to another link.
    Left,
    /// The connection is closed.
    Ended,
}

/// A connection that carries the session, or did so earlier.
///
/// It stays open while a clone of the link exists or a response is pending.
#[derive(Debug, Clone)]
pub struct Link {
    server: usize,
    session: i64,
    granted: Duration,
    requests: mpsc::UnboundedSender<Outgoing>,
    condition: Arc<watch::Sender<Condition>>,
}

/// The state that all links of a client share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    /// The highest zxid that any server has reported.
    pub(crate) zxid: AtomicI64,
    /// The last request number (xid). A follower identifies a session's writes by xid alone (`CommitProcessor`), so a
    /// new link must not reuse the xid of a write on an earlier one.
    requests: AtomicI32,
}

impl Shared {
    /// The next xid. Negative ones are reserved.
    fn next_number(&self) -> i32 {
        let next = |number: i32| Some(number.checked_add(1).unwrap_or(1));
        let known = self.requests.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        known.ok().and_then(next).unwrap_or(1)
    }
}

/// A server no longer counts as slow after this many response timeouts without an overdue response.
pub(crate) const CALM: u32 = 10;

/// The timeouts of a link.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    /// The time after which a response is overdue.
    pub(crate) usual: Duration,
    /// The same for a new link; it is longer if all servers are slow.
    pub(crate) doubt: Duration,
    /// The connection is closed if a response is this late.
    pub(crate) end: Duration,
    /// The idle time after which a ping is sent.
    pub(crate) ping: Duration,
}

impl Link {
    /// Creates a link from a connection on which the server has accepted `session`.
    pub(crate) fn new(
        (server, name): (usize, &str),
        stream: Stream,
        session: &Session,
        shared: &Arc<Shared>,
        patience: Patience,
    ) -> Self {
        let (requests, inbox) = mpsc::unbounded_channel();
        let condition = Arc::new(watch::Sender::new(Condition::Well));
        let conversation = Conversation {
            stream,
            incoming: Vec::new(),
            outgoing: Vec::new(),
            pending: VecDeque::new(),
            watches: HashMap::new(),
            begun: Instant::now(),
            sent: Instant::now(),
            inbox,
            open: true,
            shared: shared.clone(),
            patience,
            condition: condition.clone(),
        };
        tokio::spawn(conversation.run(name.to_owned()));
        let granted = Duration::from_millis(u64::try_from(session.timeout).unwrap_or_default());
        Self { server, session: session.id, granted, requests, condition }
    }

    /// The session ID.
    pub fn session(&self) -> i64 {
        self.session
    }

    /// The negotiated session timeout, which can differ from the requested one.
    pub fn session_timeout(&self) -> Duration {
        self.granted
    }

    /// Whether both links are the same connection.
    pub fn is(&self, other: &Self) -> bool {
        self.requests.same_channel(&other.requests)
    }

    /// The index of its server.
    pub(crate) fn server(&self) -> usize {
        self.server
    }

    /// Whether the link carries the session, and no response is overdue.
    pub fn is_well(&self) -> bool {
        *self.condition.borrow() == Condition::Well
    }

    /// Whether the session has moved to another link, or the connection is closed.
    pub fn is_gone(&self) -> bool {
        *self.condition.borrow() >= Condition::Left
    }

    /// Waits until [`Self::is_gone`].
    pub async fn gone(&self) {
        let mut condition = self.condition.subscribe();
        // This cannot fail, because `self` owns the sender.
        let _ = condition.wait_for(|condition| *condition >= Condition::Left).await;
    }

    /// Waits until a response is overdue or the link is gone.
    pub async fn troubled(&self) {
        let _ = self.condition.subscribe().wait_for(|condition| *condition != Condition::Well).await;
    }

    /// Waits until the link has recovered or is gone.
    pub(crate) async fn settled(&self) {
        let _ = self.condition.subscribe().wait_for(|condition| *condition != Condition::Doubtful).await;
    }

    /// Marks the link as abandoned. Pending requests may still get their responses.
    pub(crate) fn leave(&self) {
        self.condition.send_if_modified(|condition| raise(condition, Condition::Left));
    }

    /// Closes the session, which deletes its ephemeral znodes without waiting for the session timeout.
    pub async fn end_session(&self) -> Result<(), Error> {
        let (code, _) = self.ask_while_here(Request::end(), None).await?;
        code.map_err(Error::Refused)
    }

    /// Waits until this server has applied all earlier proposals. A write that the session sent through another server
    /// is then either visible or will never be applied: the leader accepts a session's writes only from the server that
    /// it last moved to (`SessionTrackerImpl.checkSession`, `Leader.processSync`).
    pub async fn sync(&self) -> Result<(), Error> {
        let (code, _) = self.ask_while_here(Request::sync(), None).await?;
        code.map_err(Error::Refused)
    }

    /// Applies the steps atomically. It keeps waiting for the response if the session moves to another link.
    pub async fn write(&self, steps: &[Step]) -> Result<(), Error> {
        let (code, body) = self.ask(Request::transaction(steps), None).await?;
        code.map_err(Error::Refused)?;
        protocol::outcome(&body)?.map_err(|(step, refusal)| Error::RefusedStep { step, refusal })
    }

    /// Reads all queries from one consistent state of the server.
    pub async fn read(&self, queries: &[Query]) -> Result<Vec<Answer>, Error> {
        let (code, body) = self.ask_while_here(Request::read(queries), None).await?;
        code.map_err(Error::Refused)?;
        let answers = protocol::answers(&body)?;
        if answers.len() == queries.len() { Ok(answers) } else { Err(Malformed("another number of answers").into()) }
    }

    /// Restricts a world-accessible znode, if it exists, to clients with this certificate's subject.
    pub async fn close(&self, path: &str) -> Result<(), Error> {
        let (code, body) = self.ask_while_here(Request::access(path), None).await?;
        match code {
            Ok(()) if protocol::access(&body)? == Access::Anyone => {}
            Ok(()) | Err(Refusal::NoNode) => return Ok(()),
            Err(refusal) => return Err(Error::Refused(refusal)),
        }
        let (code, _) = self.ask_while_here(Request::give(path, Access::SameSubject), None).await?;
        match code {
            Ok(()) | Err(Refusal::NoNode) => Ok(()),
            Err(refusal) => Err(Error::Refused(refusal)),
        }
    }

    /// The metadata of a znode if it exists, and a watch that fires when the znode changes.
    pub async fn watch(&self, path: &str) -> Result<(Option<Stat>, Watch), Error> {
        let (event, changed) = oneshot::channel();
        let (code, body) = self.ask_while_here(Request::watch(path), Some((path.to_owned(), event))).await?;
        let stat = match code {
            Ok(()) => Some(protocol::stat(&body)?),
            Err(Refusal::NoNode) => None,
            Err(refusal) => return Err(Error::Refused(refusal)),
        };
        Ok((stat, Watch { changed, link: self.clone() }))
    }

    /// Sends a request, and stops waiting if the session moves. For requests that are safe to repeat on the new link.
    async fn ask_while_here(&self, request: Request, watch: Option<Event>) -> Result<Reply, Error> {
        tokio::select! {
            biased;
            reply = self.ask(request, watch) => reply,
            () = self.gone() => Err(Error::Lost),
        }
    }

    async fn ask(&self, request: Request, watch: Option<Event>) -> Result<Reply, Error> {
        let (answer, answered) = oneshot::channel();
        self.requests.send(Outgoing { request, answer, watch }).map_err(|_| Error::Lost)?;
        answered.await.map_err(|_| Error::Lost)
    }
}

impl Answer {
    /// A znode's data; `None` if the znode does not exist.
    pub fn data(self) -> Result<Option<(Vec<u8>, Stat)>, Error> {
        match self {
            Self::Data(data, stat) => Ok(Some((data, stat))),
            Self::Refused(Refusal::NoNode) => Ok(None),
            Self::Refused(refusal) => Err(Error::Refused(refusal)),
            Self::Children(_) => Err(Malformed("an answer to another question").into()),
        }
    }

    /// The names of a znode's children.
    pub fn children(self) -> Result<Vec<String>, Error> {
        match self {
            Self::Children(names) => Ok(names),
            Self::Refused(refusal) => Err(Error::Refused(refusal)),
            Self::Data(..) => Err(Malformed("an answer to another question").into()),
        }
    }
}

/// A one-time notification of a znode's change.
#[derive(Debug)]
pub struct Watch {
    changed: oneshot::Receiver<()>,
    link: Link,
}

impl Watch {
    /// Waits until the znode changes, or until the link is gone and no event can arrive.
    pub async fn fired(self) {
        tokio::select! {
            _ = self.changed => {}
            () = self.link.gone() => {}
        }
    }
}

/// Advances a condition, and returns whether it has changed.
fn raise(condition: &mut Condition, to: Condition) -> bool {
    let news = *condition < to;
    *condition = to.max(*condition);
    news
}

/// The status and body of a response.
type Reply = (Result<(), Refusal>, Vec<u8>);

/// The watched path, and the sender that notifies its watcher.
type Event = (String, oneshot::Sender<()>);

/// A request that is queued for the connection's task.
#[derive(Debug)]
struct Outgoing {
    request: Request,
    answer: oneshot::Sender<Reply>,
    watch: Option<Event>,
}

/// A request that awaits its response.
struct Pending {
    number: i32,
    sent: Instant,
    answer: oneshot::Sender<Reply>,
    watch: Option<Event>,
}

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
enum Ending {
    #[error("the server closed it")]
    Closed,
    #[error("{0}")]
    Broken(io::Error),
    #[error("no response for {0:?}")]
    Silent(Duration),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("the client closed it")]
    Unused,
}

impl From<io::Error> for Ending {
    /// ZooKeeper sends no TLS `close_notify` when it stops, which rustls reports as an error.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof { Self::Closed } else { Self::Broken(error) }
    }
}

/// The task that sends and receives on one connection.
struct Conversation {
    stream: Stream,
    incoming: Vec<u8>,
    outgoing: Vec<u8>,
    /// A server responds to a session's requests in order.
    pending: VecDeque<Pending>,
    watches: HashMap<String, Vec<oneshot::Sender<()>>>,
    /// When the connection was established.
    begun: Instant,
    /// When the last request was sent.
    sent: Instant,
    inbox: mpsc::UnboundedReceiver<Outgoing>,
    /// A [`Link`] to this connection still exists.
    open: bool,
    shared: Arc<Shared>,
    patience: Patience,
    condition: Arc<watch::Sender<Condition>>,
}

impl Conversation {
    async fn run(mut self, server: String) {
        let ending = loop {
            if let Err(ending) = self.go_on().await {
                break ending;
            }
        };
        if let Ending::Unused = ending {
            tracing::debug!(server, "closing a connection to ZooKeeper that was left");
        } else {
            tracing::info!(server, "the connection to ZooKeeper was closed: {ending}");
        }
        // Dropping `self` wakes the tasks that wait for a response or an event; they must find the link closed.
        self.condition.send_if_modified(|condition| raise(condition, Condition::Ended));
    }

    /// Waits for one event and handles it.
    async fn go_on(&mut self) -> Result<(), Ending> {
        if !self.open && self.pending.is_empty() && self.outgoing.is_empty() {
            return Err(Ending::Unused);
        }
        let wake = self.wake();
        tokio::select! {
            // Input comes first: after a pause of the process, responses are waiting although their timeouts have expired.
            biased;
            received = poll_fn(|context| exchange(&mut self.stream, &mut self.incoming, &mut self.outgoing, context)) => {
                match received? {
                    Received::Bytes => self.receive()?,
                    Received::End => return Err(Ending::Closed),
                }
            }
            request = self.inbox.recv(), if self.open => match request {
                Some(request) => self.begin(request),
                None => self.open = false,
            },
            () = tokio::time::sleep_until(wake) => self.time_is_up()?,
        }
        Ok(())
    }

    /// The next deadline.
    fn wake(&self) -> Instant {
        match self.pending.front() {
            Some(first) if *self.condition.borrow() == Condition::Well => first.sent + self.doubt(),
            Some(first) => first.sent + self.patience.end,
            None => self.sent + self.patience.ping,
        }
    }

    /// The current response timeout.
    fn doubt(&self) -> Duration {
        let calm = self.begun.elapsed() >= self.patience.doubt * CALM;
        if calm { self.patience.usual } else { self.patience.doubt }
    }

    fn time_is_up(&mut self) -> Result<(), Ending> {
        let now = Instant::now();
        match self.pending.front() {
            Some(first) if now >= first.sent + self.patience.end => Err(Ending::Silent(self.patience.end)),
            Some(first) if now >= first.sent + self.doubt() => {
                self.condition.send_if_modified(|condition| raise(condition, Condition::Doubtful));
                Ok(())
            }
            None if now >= self.sent + self.patience.ping => {
                let (answer, _) = oneshot::channel();
                self.begin(Outgoing { request: Request::ping(), answer, watch: None });
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Queues a request for the next `exchange`.
    fn begin(&mut self, Outgoing { request, answer, watch }: Outgoing) {
        let (number, bytes) = request.numbered(self.shared.next_number());
        self.outgoing.extend_from_slice(&bytes);
        self.sent = Instant::now();
        self.pending.push_back(Pending { number, sent: self.sent, answer, watch });
    }

    /// Processes the complete responses in the buffer.
    fn receive(&mut self) -> Result<(), Ending> {
        let mut taken = 0;
        while let Some((message, length)) = jute::message(&self.incoming[taken..])? {
            let mut decoder = Decoder(message);
            let header = Header::read(&mut decoder)?;
            let body = decoder.0.to_vec();
            taken += length;
            self.answered(header, body)?;
        }
        self.incoming.drain(..taken);
        self.reassure();
        Ok(())
    }

    fn answered(&mut self, header: Header, body: Vec<u8>) -> Result<(), Ending> {
        if header.number == EVENT {
            for changed in self.watches.remove(protocol::event(&body)?).into_iter().flatten() {
                let _ = changed.send(());
            }
            return Ok(());
        }
        self.shared.zxid.fetch_max(header.zxid, Ordering::Relaxed);
        let Some(Pending { answer, watch, .. }) =
            self.pending.pop_front().filter(|first| first.number == header.number)
        else {
            return Err(Malformed("an answer to a request that was not the next one").into());
        };
        if let (Some((path, changed)), Ok(()) | Err(Refusal::NoNode)) = (watch, header.code) {
            self.watches.entry(path).or_default().push(changed);
        }
        let _ = answer.send((header.code, body));
        Ok(())
    }

    /// Marks the link as healthy again if no pending response is overdue.
    fn reassure(&mut self) {
        let late = self.pending.front().is_some_and(|first| first.sent.elapsed() >= self.doubt());
        if !late {
            self.condition.send_if_modified(|condition| {
                let was = *condition == Condition::Doubtful;
                *condition = if was { Condition::Well } else { *condition };
                was
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use tokio::net::TcpStream;

    use super::*;

    #[test]
    fn no_number_comes_twice_and_none_is_below_one() {
        let shared = Shared::default();
        assert_eq!([shared.next_number(), shared.next_number()], [1, 2]);
        shared.requests.store(i32::MAX - 1, Ordering::Relaxed);
        assert_eq!([shared.next_number(), shared.next_number()], [i32::MAX, 1]);
    }

    #[tokio::test]
    async fn an_answer_that_comes_with_the_end_of_the_connection_counts() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (asked, is_asked) = std::sync::mpsc::channel();
        let (on, goes_on) = std::sync::mpsc::channel();
        let server = std::thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let mut request = [0; 8];
            client.read_exact(&mut request).unwrap();
            asked.send(()).unwrap();
            goes_on.recv().unwrap();
            let answer = [&[0, 0, 0, 16], &request[4..], &[0; 12]].concat();
            client.write_all(&answer).unwrap();
        });
        let long = Duration::from_secs(60);
        let patience = Patience { usual: long, doubt: long, end: long, ping: long };
        let session = Session { id: 1, password: Vec::new(), timeout: 6000 };
        let link = Link::new((0, "server"), Box::new(stream), &session, &Arc::default(), patience);
        let answered = tokio::spawn({
            let link = link.clone();
            async move { link.sync().await }
        });
        while is_asked.try_recv().is_err() {
            tokio::task::yield_now().await;
        }
        // This blocks the runtime until both the response and the end of the stream have arrived.
        on.send(()).unwrap();
        server.join().unwrap();
        std::thread::sleep(Duration::from_millis(50));
        assert_eq!(answered.await.unwrap(), Ok(()));
        link.gone().await;
    }
}
