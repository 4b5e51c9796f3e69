//! One connection to one server, with the session on it.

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

/// Why a request was not done, or is not known to have been.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request may have been done, or may still be.
    #[error("the connection to ZooKeeper was lost before the response arrived")]
    Lost,
    /// Nothing was done.
    #[error("ZooKeeper refused: {0}")]
    Refused(Refusal),
    /// Nothing of the transaction was done.
    #[error("ZooKeeper refused step {step}: {refusal}")]
    RefusedStep {
        /// The first step that could not be done.
        step: usize,
        /// Why.
        refusal: Refusal,
    },
    /// It was answered, and nobody knows what.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// What becomes of a link, from one to the next, or back from doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    /// Answers come.
    Well,
    /// An answer is late.
    Doubtful,
    /// The session is on another link.
    Left,
    /// There is no connection any more.
    Ended,
}

/// A connection on which the session is, or was.
///
/// Its connection stays for as long as somebody has a link to it, or waits for an answer.
#[derive(Debug, Clone)]
pub struct Link {
    server: usize,
    session: i64,
    granted: Duration,
    requests: mpsc::UnboundedSender<Outgoing>,
    condition: Arc<watch::Sender<Condition>>,
}

/// What all links of a client count on.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    /// The newest transaction that any server has shown.
    pub(crate) zxid: AtomicI64,
    /// Requests so far. A follower tells the writes of a session apart by their numbers alone (`CommitProcessor`): one that was
    /// sent over a link before must not be taken for another of this link.
    requests: AtomicI32,
}

impl Shared {
    /// Numbers below zero have a meaning of their own.
    fn next_number(&self) -> i32 {
        let next = |number: i32| Some(number.checked_add(1).unwrap_or(1));
        let known = self.requests.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        known.ok().and_then(next).unwrap_or(1)
    }
}

/// After so many times the doubt without a doubtful answer a server is not slow.
pub(crate) const CALM: u32 = 10;

/// How long a link waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    /// An answer that is later than this is doubted.
    pub(crate) usual: Duration,
    /// The same on a link that was just made, since all servers may be slow.
    pub(crate) doubt: Duration,
    /// A connection on which one is later than this has ended.
    pub(crate) end: Duration,
    /// When nothing was sent for so long, a ping is.
    pub(crate) ping: Duration,
}

impl Link {
    /// A link over a connection on which `session` was granted.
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

    /// The session that the link belongs to.
    pub fn session(&self) -> i64 {
        self.session
    }

    /// How long the session lasts; servers do not always grant what is asked for.
    pub fn session_timeout(&self) -> Duration {
        self.granted
    }

    /// Whether both are the same.
    pub fn is(&self, other: &Self) -> bool {
        self.requests.same_channel(&other.requests)
    }

    /// Its place in the list of servers.
    pub(crate) fn server(&self) -> usize {
        self.server
    }

    /// Whether the session is on this link, and its answers come.
    pub fn is_well(&self) -> bool {
        *self.condition.borrow() == Condition::Well
    }

    /// Whether the session is on another link, or on none.
    pub fn is_gone(&self) -> bool {
        *self.condition.borrow() >= Condition::Left
    }

    /// Waits until [`Self::is_gone`].
    pub async fn gone(&self) {
        let mut condition = self.condition.subscribe();
        // Its sender is here.
        let _ = condition.wait_for(|condition| *condition >= Condition::Left).await;
    }

    /// Waits until it is not well.
    pub async fn troubled(&self) {
        let _ = self.condition.subscribe().wait_for(|condition| *condition != Condition::Well).await;
    }

    /// Waits until it is well, or gone.
    pub(crate) async fn settled(&self) {
        let _ = self.condition.subscribe().wait_for(|condition| *condition != Condition::Doubtful).await;
    }

    /// The session goes on elsewhere. What was asked here may still be answered.
    pub(crate) fn leave(&self) {
        self.condition.send_if_modified(|condition| raise(condition, Condition::Left));
    }

    /// Ends the session. Its ephemeral znodes are gone then, which would else outlast it by its timeout.
    pub async fn end_session(&self) -> Result<(), Error> {
        let (code, _) = self.ask_while_here(Request::end(), None).await?;
        code.map_err(Error::Refused)
    }

    /// Waits until this server has everything that was proposed before. What the session wrote through another one is there
    /// then, or will not be: the leader takes writes of a session through the server alone that it has moved to last
    /// (`SessionTrackerImpl.checkSession`, `Leader.processSync`).
    pub async fn sync(&self) -> Result<(), Error> {
        let (code, _) = self.ask_while_here(Request::sync(), None).await?;
        code.map_err(Error::Refused)
    }

    /// Does all steps, or none. The answer is waited for when the session has moved on, too.
    pub async fn write(&self, steps: &[Step]) -> Result<(), Error> {
        let (code, body) = self.ask(Request::transaction(steps), None).await?;
        code.map_err(Error::Refused)?;
        protocol::outcome(&body)?.map_err(|(step, refusal)| Error::RefusedStep { step, refusal })
    }

    /// Reads everything from one state of the server.
    pub async fn read(&self, queries: &[Query]) -> Result<Vec<Answer>, Error> {
        let (code, body) = self.ask_while_here(Request::read(queries), None).await?;
        code.map_err(Error::Refused)?;
        let answers = protocol::answers(&body)?;
        if answers.len() == queries.len() { Ok(answers) } else { Err(Malformed("another number of answers").into()) }
    }

    /// Leaves a znode, if it is there, to those with the same certificate.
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

    /// What is known of a znode, if it is there, and a watch that tells when that changes.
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

    /// What is of no use once the session is elsewhere, where it can be asked for again.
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
    /// A znode's data; `None` where there is no such znode.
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

/// Tells of one change of one znode.
#[derive(Debug)]
pub struct Watch {
    changed: oneshot::Receiver<()>,
    link: Link,
}

impl Watch {
    /// Waits until the znode changes, or the link is gone and nothing will be told any more.
    pub async fn fired(self) {
        tokio::select! {
            _ = self.changed => {}
            () = self.link.gone() => {}
        }
    }
}

/// Moves a condition on; says whether that is news.
fn raise(condition: &mut Condition, to: Condition) -> bool {
    let news = *condition < to;
    *condition = to.max(*condition);
    news
}

/// What came of a request, and what was sent with that.
type Reply = (Result<(), Refusal>, Vec<u8>);

/// The znode that is watched, and whom to tell.
type Event = (String, oneshot::Sender<()>);

/// A request on its way into a conversation.
#[derive(Debug)]
struct Outgoing {
    request: Request,
    answer: oneshot::Sender<Reply>,
    watch: Option<Event>,
}

/// A request that was sent and not answered.
struct Pending {
    number: i32,
    sent: Instant,
    answer: oneshot::Sender<Reply>,
    watch: Option<Event>,
}

/// The end of a conversation.
#[derive(Debug, thiserror::Error)]
enum Ending {
    #[error("the server closed it")]
    Closed,
    #[error("{0}")]
    Broken(#[from] io::Error),
    #[error("no response for {0:?}")]
    Silent(Duration),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("the client closed it")]
    Unused,
}

/// What goes over a connection. A task of its own.
struct Conversation {
    stream: Stream,
    incoming: Vec<u8>,
    outgoing: Vec<u8>,
    /// Servers answer the requests of one session in their order.
    pending: VecDeque<Pending>,
    watches: HashMap<String, Vec<oneshot::Sender<()>>>,
    /// When it began.
    begun: Instant,
    /// When something was last sent.
    sent: Instant,
    inbox: mpsc::UnboundedReceiver<Outgoing>,
    /// Somebody has a link.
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
        // All that wait for an answer or an event hear that none will come; the condition says why.
        self.condition.send_if_modified(|condition| raise(condition, Condition::Ended));
    }

    /// Waits for one thing to happen, and does what it asks for.
    async fn go_on(&mut self) -> Result<(), Ending> {
        if !self.open && self.pending.is_empty() && self.outgoing.is_empty() {
            return Err(Ending::Unused);
        }
        let wake = self.wake();
        tokio::select! {
            // What has arrived comes first: a process that stood still finds answers, and the time up for them.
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

    /// When to look at the clock.
    fn wake(&self) -> Instant {
        match self.pending.front() {
            Some(first) if *self.condition.borrow() == Condition::Well => first.sent + self.doubt(),
            Some(first) => first.sent + self.patience.end,
            None => self.sent + self.patience.ping,
        }
    }

    /// When an answer is doubted.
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

    /// Leaves it to the next exchange.
    fn begin(&mut self, Outgoing { request, answer, watch }: Outgoing) {
        let (number, bytes) = request.numbered(self.shared.next_number());
        self.outgoing.extend_from_slice(&bytes);
        self.sent = Instant::now();
        self.pending.push_back(Pending { number, sent: self.sent, answer, watch });
    }

    /// Takes the answers that are whole.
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

    /// After answers: those that are left may be in time.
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
        // Nothing else of this runtime goes on until the answer and the end are both here.
        on.send(()).unwrap();
        server.join().unwrap();
        std::thread::sleep(Duration::from_millis(50));
        assert_eq!(answered.await.unwrap(), Ok(()));
        link.gone().await;
    }
}
