//! One method for each route of the agent's REST API.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Method, Request};
use pgha_core::config::split_host_port;
use pgha_core::types::name::NodeName;
use pgha_core::upgrade::UpgradeStatus;
use pgha_core::wire::rest::{
    Activity, BackupBody, BackupId, BackupRequests, BackupStatus, Backups, DiscardedList, FailsafeBody, HoldBody,
    LastRestoreTest, ReconnectBody, RestartBody, RestorePoint, SiteReport, SourceReport, SwitchoverBody,
    UnanalyzedList, Unlogged, WitnessBody,
};
use pgha_core::wire::{
    ClusterConfig, ClusterView, History, PatroniStatus, PghaStatus, RestoreBody, RestoreRecord, SiteRecord,
    SiteRequest, UpgradeRecord, UpgradeRequest, WireError,
};
use serde_json::{Map, Value};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::connection::{Connection, FILE_LIMIT, Label, Response};
use crate::error::ClientError;
use crate::fingerprint::fingerprint;
use crate::operator::{self, OperatorRequest};
use crate::tls::Encryption;
use crate::transport::{Address, connect};

/// Longer than any shutdown checkpoint or recovery.
const LONGEST: Duration = Duration::from_secs(24 * 3600);

/// Names the agent whose status a local client wants; see [`Client::via_local_agent`].
pub const FORWARD_HEADER: &str = "pgha-forward-to";

/// Timeouts, by kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadlines {
    /// For establishing the connection. Counts towards the other timeouts.
    pub connect: Duration,
    /// For read-only requests.
    pub read: Duration,
    /// For requests that change a document or start an operation.
    pub change: Duration,
    /// For requests that return on completion: switchover, failover, restart. Extended while the agent is alive.
    pub complete: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(2),
            read: Duration::from_secs(3),
            change: Duration::from_secs(10),
            complete: Duration::from_secs(120),
        }
    }
}

/// The response to a request that the agent accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// 200: done; 202: scheduled.
    pub status: u16,
    /// The agent's message.
    pub text: String,
}

/// The cluster's settings after a change.
#[derive(Debug, Clone, PartialEq)]
pub struct Patched {
    /// The settings.
    pub config: ClusterConfig,
    /// Warnings about the change, which was applied nevertheless.
    pub remarks: Vec<String>,
}

/// A client for one agent. By default, each request opens its own connection.
#[derive(Clone)]
pub struct Client {
    address: Address,
    /// The agent that forwards the requests.
    via: Option<Address>,
    authorization: Option<HeaderValue>,
    deadlines: Deadlines,
    encryption: Option<Encryption>,
    /// The connection that carries all requests; see [`Client::over`].
    persistent: Option<Arc<Mutex<Connection>>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("address", &self.address.text)
            .field("via", &self.via)
            .field("authorized", &self.authorization.is_some())
            .field("encrypted", &self.encryption.is_some())
            .field("persistent", &self.persistent.is_some())
            .field("deadlines", &self.deadlines)
            .finish()
    }
}

impl Client {
    /// A client for the agent at `host:port`. An IPv6 address needs brackets.
    pub fn new(address: &str) -> Result<Self, ClientError> {
        let (host, port) = split_host_port(address).ok_or_else(|| ClientError::Address(address.to_owned()))?;
        Ok(Self {
            address: Address { text: address.to_owned(), host: host.to_owned(), port },
            via: None,
            authorization: None,
            deadlines: Deadlines::default(),
            encryption: None,
            persistent: None,
        })
    }

    /// A client that sends all requests over `stream`, such as an SSH channel that leads to the agent at `address`.
    ///
    /// It neither encrypts nor reconnects. After a timeout or a broken response, create another client on a new stream.
    pub async fn over<S>(address: &str, stream: S) -> Result<Self, ClientError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let connection = Connection::open(stream, Label { address, request: "the first request" }).await?;
        Ok(Self { persistent: Some(Arc::new(Mutex::new(connection))), ..Self::new(address)? })
    }

    /// Connects now, and sends all requests over that connection. As with [`Client::over`], it does not reconnect.
    pub async fn connected(self) -> Result<Self, ClientError> {
        let stream = connect(self.first_hop(), self.encryption.as_ref(), self.deadlines.connect).await?;
        let connection =
            Connection::open(stream, Label { address: &self.address.text, request: "the first request" }).await?;
        Ok(Self { persistent: Some(Arc::new(Mutex::new(connection))), ..self })
    }

    /// Uses TLS, or plaintext if `encryption` is `None`.
    #[must_use]
    pub fn encrypted(mut self, encryption: Option<Encryption>) -> Self {
        self.encryption = encryption;
        self
    }

    /// Reads through the agent on this host, for a user who has no credential.
    #[must_use]
    pub fn via_local_agent(self) -> Self {
        let (host, port) = ("127.0.0.1", self.address.port);
        Self {
            via: Some(Address { text: format!("{host}:{port}"), host: host.to_owned(), port }),
            encryption: None,
            ..self
        }
    }

    fn first_hop(&self) -> &Address {
        self.via.as_ref().unwrap_or(&self.address)
    }

    /// Sends the user name and password with each request.
    #[must_use]
    pub fn with_credentials(mut self, username: &str, password: &str) -> Self {
        let encoded = STANDARD.encode(format!("{username}:{password}"));
        self.authorization = HeaderValue::from_str(&format!("Basic {encoded}")).ok().map(|mut value| {
            value.set_sensitive(true);
            value
        });
        self
    }

    /// Replaces the default timeouts.
    #[must_use]
    pub fn with_deadlines(mut self, deadlines: Deadlines) -> Self {
        self.deadlines = deadlines;
        self
    }

    /// `host:port` of the agent.
    pub fn address(&self) -> &str {
        &self.address.text
    }

    /// `GET /patroni`: the member's status.
    pub async fn status(&self) -> Result<PatroniStatus, ClientError> {
        self.read("/patroni", PatroniStatus::parse).await
    }

    /// `GET /cluster`: the cluster as the member sees it.
    pub async fn cluster(&self) -> Result<ClusterView, ClientError> {
        self.read("/cluster", ClusterView::parse).await
    }

    /// `GET /history`: the timeline history.
    pub async fn history(&self) -> Result<History, ClientError> {
        self.read("/history", History::parse).await
    }

    /// `GET /pgha/requests`: who has requested which change, oldest first.
    pub async fn requests(&self) -> Result<Vec<OperatorRequest>, ClientError> {
        let wrong = |error: serde_json::Error| WireError {
            document: "the list of requests",
            expected: "a JSON array",
            problem: error.to_string(),
        };
        let response = self.call(Method::GET, "/pgha/requests", Bytes::new(), self.deadlines.read).await?;
        serde_json::from_slice(&response.body)
            .map_err(|error| ClientError::Body { address: self.address.text.clone(), source: wrong(error) })
    }

    /// `POST /pgha/requests`: adds a command that needed no agent to that list.
    pub async fn record_command(&self, command: &str) -> Result<(), ClientError> {
        let body = serde_json::json!({"command": command}).to_string();
        self.post("/pgha/requests", body.into_bytes(), self.deadlines.read).await.map(drop)
    }

    /// `GET /pgha`: the agent's last decision and its findings.
    pub async fn pgha(&self) -> Result<PghaStatus, ClientError> {
        self.read("/pgha", PghaStatus::parse).await
    }

    /// `GET /pgha/lost-hosts`: a line for each host without which the cluster was recovered.
    pub async fn lost_hosts(&self) -> Result<String, ClientError> {
        self.read("/pgha/lost-hosts", |body| Ok(String::from_utf8_lossy(body).into_owned())).await
    }

    /// `GET /pgha/discarded`: transactions that were discarded when the member rejoined.
    pub async fn discarded(&self) -> Result<DiscardedList, ClientError> {
        self.read("/pgha/discarded", DiscardedList::parse).await
    }

    /// `GET /pgha/unanalyzed`: quarantined WAL that has no list of transactions.
    pub async fn unanalyzed(&self) -> Result<UnanalyzedList, ClientError> {
        self.read("/pgha/unanalyzed", UnanalyzedList::parse).await
    }

    /// `POST /pgha/backup`: asks the archive host for a backup, without waiting for it.
    pub async fn request_backup(&self, body: BackupBody) -> Result<BackupStatus, ClientError> {
        let response = self.call(Method::POST, "/pgha/backup", body.render().into(), self.deadlines.complete).await?;
        self.parsed(&response, BackupStatus::parse)
    }

    /// `GET /pgha/backup-requests`: the requests that wait for the archive hosts. If there is none, the agent waits a few seconds.
    pub async fn backup_requests(&self) -> Result<BackupRequests, ClientError> {
        let response = self.call(Method::GET, "/pgha/backup-requests", Bytes::new(), self.deadlines.change).await?;
        self.parsed(&response, BackupRequests::parse)
    }

    /// `GET /pgha/backup`: the progress of a requested backup.
    pub async fn backup_status(&self, id: BackupId) -> Result<BackupStatus, ClientError> {
        let path = format!("/pgha/backup?id={id}");
        let response = self.call(Method::GET, &path, Bytes::new(), self.deadlines.change).await?;
        self.parsed(&response, BackupStatus::parse)
    }

    /// `GET /pgha/backups`: the backups and recovery windows. The agent reads the repositories, which may be slow.
    pub async fn backups(&self) -> Result<Backups, ClientError> {
        let response = self.call(Method::GET, "/pgha/backups", Bytes::new(), self.deadlines.complete).await?;
        self.parsed(&response, Backups::parse)
    }

    /// `GET /pgha/wal`: writes a file of the agent's WAL archive to `sink`. It opens a connection of its own, and times out only if
    /// the transfer stalls.
    pub async fn wal_file(&self, name: &str, sink: &mut impl std::io::Write) -> Result<(), ClientError> {
        self.download(Method::GET, &format!("/pgha/wal?name={name}"), FILE_LIMIT, sink).await
    }

    /// `POST /pgha/wal`: writes a complete segment that the member itself has to `sink`, in the same way.
    pub async fn own_segment(&self, name: &str, sink: &mut impl std::io::Write) -> Result<(), ClientError> {
        self.download(Method::POST, &format!("/pgha/wal?name={name}"), FILE_LIMIT, sink).await
    }

    /// `POST /pgha/upgrade/files`: writes the result of `pg_upgrade` to `sink`, in the same way.
    pub async fn upgrade_files(&self, sink: &mut impl std::io::Write) -> Result<(), ClientError> {
        self.download(Method::POST, "/pgha/upgrade/files", usize::MAX, sink).await
    }

    /// `POST /pgha/hot-blocks`: writes the list of the primary's shared buffers to `sink`, in the same way.
    pub async fn hot_blocks(&self, sink: &mut impl std::io::Write) -> Result<(), ClientError> {
        self.download(Method::POST, "/pgha/hot-blocks", FILE_LIMIT, sink).await
    }

    /// `POST /pgha/prewarm`: the standby reads those blocks at full speed. Repeat it while the status is 202.
    pub async fn prewarm(&self) -> Result<Answer, ClientError> {
        self.post("/pgha/prewarm", Vec::new(), self.deadlines.read).await
    }

    async fn download(
        &self,
        method: Method,
        path: &str,
        limit: usize,
        sink: &mut impl std::io::Write,
    ) -> Result<(), ClientError> {
        let (address, request) = (self.address.text.clone(), format!("{method} {path}"));
        let label = Label { address: &address, request: &request };
        let message = self.request(method, path, Bytes::new())?;
        let stream = connect(self.first_hop(), self.encryption.as_ref(), self.deadlines.connect).await?;
        let refusal =
            Connection::open(stream, label).await?.download(message, label, self.deadlines.change, limit, sink).await?;
        match refusal {
            None => Ok(()),
            Some(Response { status, body, .. }) => {
                Err(ClientError::Status { address, request, status, text: text(&body) })
            }
        }
    }

    /// `GET /pgha/restore-test`: the newest restore test that the member knows of.
    pub async fn restore_test(&self) -> Result<LastRestoreTest, ClientError> {
        self.read("/pgha/restore-test", LastRestoreTest::parse).await
    }

    /// `POST /pgha/restore-point`: makes a restore point on the primary, and has its segment archived.
    pub async fn restore_point(&self) -> Result<RestorePoint, ClientError> {
        let response = self.call(Method::POST, "/pgha/restore-point", Bytes::new(), self.deadlines.change).await?;
        self.parsed(&response, RestorePoint::parse)
    }

    /// `GET /pgha/unlogged`: the primary's unlogged tables and sequences that a switchover would reset.
    pub async fn unlogged(&self) -> Result<Unlogged, ClientError> {
        self.read("/pgha/unlogged", Unlogged::parse).await
    }

    /// `GET /pgha/activity`: a sample of the member's sessions and statement statistics. It needs the password.
    pub async fn activity(&self) -> Result<Activity, ClientError> {
        let body = self.large_document("/pgha/activity").await?;
        Activity::parse(&body).map_err(|source| ClientError::Body { address: self.address.text.clone(), source })
    }

    /// `GET /pgha/site`: what the member knows of its site.
    pub async fn site(&self) -> Result<SiteReport, ClientError> {
        self.read("/pgha/site", SiteReport::parse).await
    }

    /// The same with its [`fingerprint`]. The agent holds the response for up to `wait` while that equals `known`.
    pub async fn next_site(&self, known: Option<u64>, wait: Duration) -> Result<(SiteReport, u64), ClientError> {
        let (path, within) = match known {
            Some(known) => {
                (format!("/pgha/site?known={known}&wait_ms={}", wait.as_millis()), wait + self.deadlines.read)
            }
            None => ("/pgha/site".to_owned(), self.deadlines.read),
        };
        let response = self.call(Method::GET, &path, Bytes::new(), within).await?;
        Ok((self.parsed(&response, SiteReport::parse)?, fingerprint(&response.body)))
    }

    /// `POST /pgha/site`: returns once the request is recorded. The status is 409 if it does not apply.
    pub async fn change_site(&self, request: &SiteRequest) -> Result<SiteRecord, ClientError> {
        let response = self.call(Method::POST, "/pgha/site", request.render().into(), self.deadlines.change).await?;
        self.parsed(&response, SiteRecord::parse)
    }

    /// `POST /pgha/site/hold`: drains the source of an adoption and holds its clients. The status is 409 if that is refused.
    pub async fn hold_source(&self, body: HoldBody) -> Result<(), ClientError> {
        self.post("/pgha/site/hold", body.render(), self.deadlines.complete).await.map(drop)
    }

    /// `DELETE /pgha/site/hold`: releases those clients.
    pub async fn release_source(&self) -> Result<(), ClientError> {
        self.call(Method::DELETE, "/pgha/site/hold", Bytes::new(), self.deadlines.change).await.map(drop)
    }

    /// `GET /pgha/upgrade`: the current or most recent major upgrade, and this member's part in it.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus, ClientError> {
        self.read("/pgha/upgrade", UpgradeStatus::parse).await
    }

    /// `POST /pgha/upgrade`: returns once the request is recorded. The status is 409 if it does not apply.
    pub async fn request_upgrade(&self, request: &UpgradeRequest) -> Result<UpgradeRecord, ClientError> {
        let response = self.call(Method::POST, "/pgha/upgrade", request.render().into(), self.deadlines.change).await?;
        self.parsed(&response, UpgradeRecord::parse)
    }

    /// `GET /config`: the settings of the cluster.
    pub async fn config(&self) -> Result<ClusterConfig, ClientError> {
        self.read("/config", ClusterConfig::parse).await
    }

    /// `PATCH /config`: merges `patch` into the settings.
    pub async fn patch_config(&self, patch: &Map<String, Value>) -> Result<Patched, ClientError> {
        let body = Value::Object(patch.clone()).to_string();
        let within = self.deadlines.change;
        let response = self.call(Method::PATCH, "/config", body.into(), within).await?;
        Ok(Patched { config: self.parsed(&response, ClusterConfig::parse)?, remarks: response.remarks })
    }

    /// `POST /switchover`: moves the primary role from a healthy leader to a standby.
    pub async fn switchover(&self, body: &SwitchoverBody) -> Result<Answer, ClientError> {
        self.post_while_alive("/switchover", body.render(), self.deadlines.complete).await
    }

    /// `POST /failover`: promotes a standby, even if there is no leader.
    pub async fn failover(&self, body: &SwitchoverBody) -> Result<Answer, ClientError> {
        self.post_while_alive("/failover", body.render(), self.deadlines.complete).await
    }

    /// `POST /pgha/continue-alone`: the primary stops waiting for a missing standby, despite strict mode.
    pub async fn continue_alone(&self) -> Result<Answer, ClientError> {
        self.post("/pgha/continue-alone", Vec::new(), self.deadlines.change).await
    }

    /// `POST /reinitialize`: the member replaces its data with a new clone.
    pub async fn reinitialize(&self) -> Result<Answer, ClientError> {
        self.post("/reinitialize", b"{}".to_vec(), self.deadlines.change).await
    }

    /// `POST /restart`: restarts the member's PostgreSQL. Waits at least as long as the timeout in `body`.
    pub async fn restart(&self, body: &RestartBody) -> Result<Answer, ClientError> {
        let requested = body.timeout.map_or(Duration::ZERO, pgha_core::types::time::Millis::duration);
        let within = self.deadlines.complete.max(requested + self.deadlines.change);
        self.post_while_alive("/restart", body.render(), within).await
    }

    /// `DELETE /restart`: cancels the scheduled restart.
    pub async fn cancel_restart(&self) -> Result<Answer, ClientError> {
        self.cancel("/restart").await
    }

    /// `DELETE /switchover`: cancels the scheduled switchover.
    pub async fn cancel_switchover(&self) -> Result<Answer, ClientError> {
        self.cancel("/switchover").await
    }

    /// `POST /pgha/restore`: makes a member's restored copy the primary. Returns once the request is recorded.
    pub async fn restore(&self, body: &RestoreBody) -> Result<RestoreRecord, ClientError> {
        let response = self.call(Method::POST, "/pgha/restore", body.render().into(), self.deadlines.change).await?;
        self.parsed(&response, RestoreRecord::parse)
    }

    /// `GET /pgha/restore`: the current or most recent restore, if there has been one.
    pub async fn restore_status(&self) -> Result<Option<RestoreRecord>, ClientError> {
        self.read("/pgha/restore", |body| (body != b"null").then(|| RestoreRecord::parse(body)).transpose()).await
    }

    /// `DELETE /pgha/restore`: cancels the restore, unless the copy is already being moved into place.
    pub async fn cancel_restore(&self) -> Result<Answer, ClientError> {
        self.cancel("/pgha/restore").await
    }

    async fn cancel(&self, path: &'static str) -> Result<Answer, ClientError> {
        let response = self.call(Method::DELETE, path, Bytes::new(), self.deadlines.change).await?;
        Ok(Answer { status: response.status, text: text(&response.body) })
    }

    /// `POST /failsafe`: requests the member's promise not to take the leader lock for one `ttl`.
    pub async fn failsafe(&self, body: &FailsafeBody) -> Result<Answer, ClientError> {
        self.post("/failsafe", body.render(), self.deadlines.read).await
    }

    /// `POST /witness`: succeeds if the agent can reach `member`.
    pub async fn witness(&self, member: &NodeName) -> Result<Answer, ClientError> {
        self.post("/witness", WitnessBody { member: member.clone() }.render(), self.deadlines.read).await
    }

    /// `POST /pgha/source`: the member scans its files for what would make a rewind or a clone from it fail.
    pub async fn source(&self) -> Result<SourceReport, ClientError> {
        let response = self.call(Method::POST, "/pgha/source", Bytes::new(), self.deadlines.complete).await?;
        self.parsed(&response, SourceReport::parse)
    }

    /// `POST /reload`: the agent reloads its configuration.
    pub async fn reload(&self) -> Result<Answer, ClientError> {
        self.post("/reload", Vec::new(), self.deadlines.change).await
    }

    /// `POST /pgha/pooler/reconnect`: replaces the server connections of all poolers.
    pub async fn reconnect_poolers(&self, body: &ReconnectBody) -> Result<Answer, ClientError> {
        self.post("/pgha/pooler/reconnect", body.render(), self.deadlines.complete).await
    }

    /// `GET` of a health check such as `/primary`. Returns the status code, whatever it is.
    pub async fn probe(&self, path: &str) -> Result<u16, ClientError> {
        let response = self.send(Method::GET, path, Bytes::new(), self.deadlines.read).await?;
        Ok(response.status)
    }

    /// `GET` of a status document, without parsing it.
    pub async fn document(&self, path: &str) -> Result<Bytes, ClientError> {
        Ok(self.call(Method::GET, path, Bytes::new(), self.deadlines.complete).await?.body)
    }

    /// The same for one that grows with the server's load. It opens a connection of its own.
    pub async fn large_document(&self, path: &str) -> Result<Vec<u8>, ClientError> {
        let mut body = Vec::new();
        self.download(Method::GET, path, FILE_LIMIT, &mut body).await?;
        Ok(body)
    }

    async fn read<T>(&self, path: &str, parse: fn(&[u8]) -> Result<T, WireError>) -> Result<T, ClientError> {
        let within = self.deadlines.read;
        let response = self.call(Method::GET, path, Bytes::new(), within).await?;
        self.parsed(&response, parse)
    }

    async fn post(&self, path: &str, body: Vec<u8>, within: Duration) -> Result<Answer, ClientError> {
        let response = self.call(Method::POST, path, body.into(), within).await?;
        Ok(Answer { status: response.status, text: text(&response.body) })
    }

    /// The agent limits these requests by their progress. So they time out only if, after `within`, it answers no other one either.
    async fn post_while_alive(&self, path: &str, body: Vec<u8>, within: Duration) -> Result<Answer, ClientError> {
        let lost = async {
            tokio::time::sleep(within).await;
            while self.pgha().await.is_ok() {
                tokio::time::sleep(within).await;
            }
            ClientError::Timeout { address: self.address.text.clone(), request: format!("POST {path}"), after: within }
        };
        tokio::select! {
            answer = self.post(path, body, within.max(LONGEST)) => answer,
            error = lost => Err(error),
        }
    }

    fn parsed<T>(&self, response: &Response, parse: fn(&[u8]) -> Result<T, WireError>) -> Result<T, ClientError> {
        parse(&response.body).map_err(|source| ClientError::Body { address: self.address.text.clone(), source })
    }

    /// Sends a request. A status other than 2xx is an error.
    async fn call(&self, method: Method, path: &str, body: Bytes, within: Duration) -> Result<Response, ClientError> {
        let request = format!("{method} {path}");
        let response = self.send(method, path, body, within).await?;
        if (200..300).contains(&response.status) {
            return Ok(response);
        }
        Err(ClientError::Status {
            address: self.address.text.clone(),
            request,
            status: response.status,
            text: text(&response.body),
        })
    }

    fn request(&self, method: Method, path: &str, body: Bytes) -> Result<Request<Full<Bytes>>, ClientError> {
        let changes = method != Method::GET;
        let bad_path = || ClientError::Path(path.to_owned());
        if !path.starts_with('/') {
            return Err(bad_path());
        }
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = path.parse().map_err(|_| bad_path())?;
        let host =
            HeaderValue::from_str(&self.address.text).map_err(|_| ClientError::Address(self.address.text.clone()))?;
        let headers = request.headers_mut();
        if self.via.is_some() {
            headers.insert(FORWARD_HEADER, host.clone());
        }
        headers.insert(HOST, host);
        if self.persistent.is_none() {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if changes {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            headers.insert(operator::HEADER, HeaderValue::from_static(operator::header()));
        }
        if let Some(authorization) = &self.authorization {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        Ok(request)
    }

    async fn send(&self, method: Method, path: &str, body: Bytes, within: Duration) -> Result<Response, ClientError> {
        let name = format!("{method} {path}");
        let request = self.request(method, path, body)?;
        let (deadline, label) = (Instant::now() + within, Label { address: &self.address.text, request: &name });
        let response = if let Some(connection) = &self.persistent {
            timeout_at(deadline, async {
                let mut connection = connection.lock().await;
                connection.ready(label).await?;
                connection.send(request, label).await
            })
            .await
        } else {
            let stream =
                connect(self.first_hop(), self.encryption.as_ref(), self.deadlines.connect.min(within)).await?;
            timeout_at(deadline, async { Connection::open(stream, label).await?.send(request, label).await }).await
        };
        response.map_err(|_| ClientError::Timeout {
            address: self.address.text.clone(),
            request: name,
            after: within,
        })?
    }
}

/// A response body as a printable message: no control characters, and at most 1000 characters.
fn text(body: &[u8]) -> String {
    let shown = String::from_utf8_lossy(body);
    let plain = shown.trim().chars().take(1000);
    plain.map(|c| if c.is_control() && c != '\n' { ' ' } else { c }).collect()
}
