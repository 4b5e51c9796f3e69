//! Records who has requested a change, in the log and in ZooKeeper, and serves `/pgha/requests`. No request waits for that.

use std::time::Duration;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use jiff::Timestamp;
use pgha_client::operator::{self, OperatorRequest};
use pgha_core::wire::ClusterConfig;
use serde_json::{Map, Value};
use tokio::sync::oneshot;

use super::api::{Answer, Api, Refusal, json};
use super::body_limit;
use super::peer_identity::{Origin, PeerIdentity};

/// The requests that are recorded, and their names.
const RECORDED: [(&str, &str); 10] = [
    ("/config", "set"),
    ("/failover", "failover"),
    ("/pgha/continue-alone", "continue-alone"),
    ("/pgha/requests", "run"),
    ("/pgha/restore", "restore"),
    ("/pgha/site", "site"),
    ("/pgha/upgrade", "upgrade"),
    ("/reinitialize", "reinit"),
    ("/restart", "restart"),
    ("/switchover", "switchover"),
];

const READ_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn list(State(api): State<Api>) -> Answer {
    let unreachable = || Refusal::unavailable(format!("{} cannot reach ZooKeeper", api.context.config.name));
    let log = api.context.requests.get().ok_or_else(unreachable)?;
    let entries = tokio::time::timeout(READ_TIMEOUT, log.entries()).await.map_err(|_| unreachable())?;
    Ok(json(&entries.map_err(Refusal::unavailable)?))
}

/// `POST /pgha/requests` is only recorded. It is for what the installer does without the agents.
pub(super) async fn note() -> StatusCode {
    StatusCode::OK
}

/// The entry is written first, because the client can leave and the agent can die while a request runs. One that is refused is
/// removed again, so that a script's retries displace nothing.
pub(super) async fn record(
    State(api): State<Api>,
    Extension(peer): Extension<PeerIdentity>,
    Extension(Origin(address)): Extension<Origin>,
    request: Request,
    next: Next,
) -> Answer {
    let name = RECORDED.iter().find(|(path, _)| *path == request.uri().path().trim_end_matches('/'));
    let (Some((_, name)), Some(log)) = (name, api.context.requests.get().cloned()) else {
        return Ok(next.run(request).await);
    };
    let (head, body) = request.into_parts();
    let body = to_bytes(body, body_limit::BYTES).await;
    let body = body.map_err(|error| Refusal(StatusCode::PAYLOAD_TOO_LARGE, error.to_string()))?;
    let mut entry = OperatorRequest {
        at: Timestamp::now(),
        member: api.context.config.name.to_string(),
        action: printable(&action(&head.method, name, &body), 1000),
        operator: head.headers.get(operator::HEADER).and_then(|it| Some(printable(it.to_str().ok()?, 200))),
        credential: if peer == PeerIdentity::Agent { "certificate" } else { "password" }.to_owned(),
        address: address.to_canonical().to_string(),
        status: None,
    };
    let by = entry.operator.as_deref().unwrap_or("a client");
    tracing::info!(credential = %entry.credential, address = %entry.address, "{by} requests: {}", entry.action);
    let (answer, answered) = oneshot::channel::<StatusCode>();
    tokio::spawn(async move {
        log.update(&entry, true).await;
        if let Ok(status) = answered.await {
            entry.status = Some(status.as_u16());
            log.update(&entry, !status.is_client_error()).await;
        }
    });
    let response = next.run(Request::from_parts(head, body.into())).await;
    let _ = answer.send(response.status());
    Ok(response)
}

/// The name of a request, and its fields as `key=value`.
fn action(method: &Method, name: &str, body: &[u8]) -> String {
    let fields: Map<String, Value> = serde_json::from_slice(body).unwrap_or_default();
    let fields = if name == "set" { ClusterConfig::new(fields).without_secrets() } else { fields };
    let mut words = vec![match *method {
        Method::DELETE => format!("cancel {name}"),
        Method::PUT => format!("{name} all"),
        _ => name.to_owned(),
    }];
    flatten("", &fields, &mut words);
    match words.join(" ").as_str() {
        "set pause=true" => "pause",
        "set pause=false" | "set pause=null" => "resume",
        text => text,
    }
    .to_owned()
}

fn flatten(prefix: &str, fields: &Map<String, Value>, words: &mut Vec<String>) {
    for (key, value) in fields {
        match value {
            Value::Object(inner) => flatten(&format!("{prefix}{key}."), inner, words),
            Value::String(text) => words.push(format!("{prefix}{key}={text}")),
            value => words.push(format!("{prefix}{key}={value}")),
        }
    }
}

fn printable(text: &str, limit: usize) -> String {
    text.chars().take(limit).map(|char| if char.is_control() { '?' } else { char }).collect()
}
