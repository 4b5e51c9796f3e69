//! The health checks for load balancers, under Patroni's paths (see docs/reference/rest.md).

use std::net::IpAddr;
use std::time::Duration;

use axum::extract::Query;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use axum::response::{IntoResponse, Response};
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::postgres::parameters::value::{Unit, parse_long};
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::rest::Xlog;
use pgha_core::wire::{MemberRole, MemberState, SynchronousMode};
use pgha_host::clock;

use super::access::tls_required;
use super::api::{Api, text_of};
use super::peer_identity::PeerIdentity;
use crate::ha_loop::StatusSnapshot;
use crate::monitors::balancers::Clients;

/// How long a failing check is held in case it starts to pass, or the agent's first iteration completes. It is below
/// the `timeout check` of every `haproxy.cfg` that pgha-install writes.
const HOLD: Duration = Duration::from_millis(750);

/// The condition that a health check tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Primary,
    StandbyLeader,
    Quorum,
    ReadOnlyQuorum,
    Replica,
    ReadOnly,
    Sync,
    ReadOnlySync,
    Async,
    Health,
    Liveness,
    Readiness,
}

impl Check {
    /// The check behind a path, if there is one.
    pub(super) fn at(path: &str) -> Option<Self> {
        Some(match path.trim_end_matches('/') {
            "" | "/primary" | "/master" | "/read-write" | "/leader" => Self::Primary,
            "/standby-leader" | "/standby_leader" => Self::StandbyLeader,
            "/quorum" => Self::Quorum,
            "/read-only-quorum" => Self::ReadOnlyQuorum,
            "/replica" => Self::Replica,
            "/read-only" => Self::ReadOnly,
            "/sync" | "/synchronous" => Self::Sync,
            "/read-only-sync" | "/read-only-synchronous" => Self::ReadOnlySync,
            "/async" | "/asynchronous" => Self::Async,
            "/health" => Self::Health,
            "/liveness" => Self::Liveness,
            "/readiness" => Self::Readiness,
            _ => return None,
        })
    }
}

/// Answers a health check. A failing check from a load balancer is held briefly, so that it sees a recovery at once
/// without polling rapidly. Before its first iteration, the agent holds all checks.
///
/// A load balancer that is sending clients here gets 404 instead of 503. It acts on that at once, instead of counting
/// failures (`http-check disable-on-404`).
pub(super) async fn answer<B>(
    api: &Api,
    peer: PeerIdentity,
    from: IpAddr,
    check: Check,
    request: &Request<B>,
) -> Response {
    if !peer.may(api.context.config.rest.clear, true) {
        return tls_required();
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS) {
        return nowhere().await;
    }
    let query: Vec<Parameter> = Query::try_from_uri(request.uri()).map(|Query(query)| query).unwrap_or_default();
    let balancer = Balancer::of(request.headers());
    let waits = balancer.is_some_and(|balancer| balancer != Balancer::SendsClients);
    let passes = |now: &StatusSnapshot| succeeds(now, clock::now(), check, &query) && is_current(now, &query, waits);
    let told = |now: &StatusSnapshot| now.reason.is_some() && (!waits || passes(now));
    // A response that changes nothing for the load balancer may be delayed.
    if !told(&api.published.borrow()) {
        // The outcome is evaluated below.
        drop(tokio::time::timeout(HOLD, api.published.clone().wait_for(|now| told(now))).await);
    }
    let published = api.published.borrow().clone();
    let healthy = passes(&published);
    if balancer.is_some() {
        let clients = if check == Check::Primary { Clients::Writers } else { Clients::Readers };
        let certified = matches!(peer, PeerIdentity::Agent | PeerIdentity::Certified);
        api.context.balancers.told(from.to_canonical(), clients, healthy, certified);
        if certified && check == Check::Primary {
            let ports = request.headers().get("x-pgha-ports").and_then(|ports| ports.to_str().ok());
            api.context.balancers.reported(from.to_canonical(), ports.unwrap_or_default());
            let report = request.headers().get("x-pgha-virtual-ip").and_then(|report| report.to_str().ok());
            api.context.virtual_ip.record(from.to_canonical(), report, clock::now());
        }
    }
    let may_resume = check == Check::Primary && published.service.keeps_sessions;
    let status = match balancer {
        _ if healthy => StatusCode::OK,
        // Before its first iteration, the agent has no reason to turn clients away.
        Some(Balancer::SendsClients) if published.reason.is_some() => StatusCode::NOT_FOUND,
        Some(Balancer::LetsClientsStay) if published.is_stopping() || may_resume => StatusCode::NOT_FOUND,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    if *request.method() == Method::GET {
        text_of(status, published.status_text.clone())
    } else {
        status.into_response()
    }
}

/// There is nothing under this path, or not by this method.
pub(super) async fn nowhere() -> Response {
    (StatusCode::NOT_FOUND, "no such resource").into_response()
}

/// How the requesting load balancer currently treats this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Balancer {
    SendsClients,
    /// It sends no new clients, but existing sessions continue.
    LetsClientsStay,
    SendsNobody,
}

impl Balancer {
    /// Parses the header of `http-check send-state`: `DOWN`, `DOWN 1/2`, `UP 2/3`, `NOLB` and others, before a
    /// semicolon (HAProxy configuration manual, section 4.2).
    fn of(headers: &HeaderMap) -> Option<Self> {
        let state = headers.get("x-haproxy-server-state")?.to_str().ok()?;
        Some(match state.split([' ', ';']).next() {
            Some("UP") => Self::SendsClients,
            Some("NOLB") => Self::LetsClientsStay,
            _ => Self::SendsNobody,
        })
    }
}

/// A part of a query, decoded: its name and its value.
type Parameter = (String, String);

fn succeeds(published: &StatusSnapshot, now: Instant, check: Check, query: &[Parameter]) -> bool {
    let primary = || published.is_primary(now);
    let replica = || is_replica(published, query) && !published.is_stopping();
    let settings = published.documents.config.as_ref().map(pgha_core::wire::ClusterConfig::settings);
    let votes = settings.is_some_and(|settings| settings.synchronous_mode == SynchronousMode::Quorum);
    let sync = || !votes && replica() && published.status.sync_standby;
    let quorum = || votes && replica() && published.status.sync_standby;
    match check {
        Check::Primary => primary(),
        // This cluster follows no other.
        Check::StandbyLeader => false,
        Check::Quorum => quorum(),
        Check::ReadOnlyQuorum => primary() || quorum(),
        Check::Replica => replica(),
        Check::ReadOnly => primary() || replica(),
        Check::Sync => sync(),
        Check::ReadOnlySync => primary() || sync(),
        Check::Async => replica() && !published.status.sync_standby,
        Check::Health => published.status.state == MemberState::Running && published.running,
        Check::Liveness => is_alive(published, now),
        Check::Readiness => primary() || is_ready(published, query),
    }
}

/// Liveness depends on the age of the last loop iteration, not on the REST thread.
fn is_alive(published: &StatusSnapshot, now: Instant) -> bool {
    let ttl = published.timing.ttl;
    let limit = if published.service.leads { ttl } else { ttl + ttl };
    now.since(published.at) < limit
}

fn is_replica(published: &StatusSnapshot, query: &[Parameter]) -> bool {
    let status = &published.status;
    let runs = status.role == MemberRole::Replica && status.state == MemberState::Running && published.running;
    let runs = runs && !published.findings.keys().any(|finding| matches!(finding, Finding::LoginsFail { .. }));
    // A standby that replays nothing shows clients an old state.
    let stale = matches!(&status.xlog, Some(Xlog::Standby { paused: true, .. })) && lag(published) > 0;
    // So does a cluster that is coming back.
    let stale = stale || matches!(&published.reason, Some((Reason::ReplayingArchive, _)));
    let stream =
        value(query, "replication_state").is_none_or(|state| status.replication_state.as_deref() == Some(state));
    let near = limit(query).is_none_or(|limit| lag(published) <= limit);
    runs && !stale && stream && near && !status.tags.noloadbalance() && tags_match(published, query)
}

/// Whether a standby is within `max_staleness` and `max_isolation`; a primary always is. One that the balancer has `excluded` must
/// get within half of each, so that it does not flap at the limit.
fn is_current(published: &StatusSnapshot, query: &[Parameter], excluded: bool) -> bool {
    let within = |name: &str, age: Millis| {
        let limit = value(query, name).and_then(|limit| parse_long(limit, Some(Unit::MILLISECOND)).ok());
        limit.is_none_or(|limit| age <= Millis(u64::try_from(limit).unwrap_or(0) / if excluded { 2 } else { 1 }))
    };
    let staleness = published.staleness;
    published.status.role != MemberRole::Replica
        || (within("max_staleness", staleness.behind) && within("max_isolation", staleness.isolated))
}

fn is_ready(published: &StatusSnapshot, query: &[Parameter]) -> bool {
    let settings = published.documents.config.as_ref().map(pgha_core::wire::ClusterConfig::settings);
    let default = settings.map_or(1 << 20, |settings| settings.maximum_lag_on_failover);
    let limit = limit(query).unwrap_or(default);
    published.running
        && published.status.state == MemberState::Running
        && published.status.replication_state.as_deref() == Some("streaming")
        && lag(published) <= limit
}

/// Bytes that the leader has written and this standby has not replayed.
fn lag(published: &StatusSnapshot) -> u64 {
    let leader = published.documents.status.optime;
    match &published.status.xlog {
        Some(Xlog::Standby { replayed_location: Some(replayed), .. }) => leader.ahead_of(*replayed),
        Some(Xlog::Primary { .. }) => 0,
        _ => u64::MAX,
    }
}

fn tags_match(published: &StatusSnapshot, query: &[Parameter]) -> bool {
    query.iter().filter_map(|(key, wanted)| Some((key.strip_prefix("tag_")?, wanted))).all(|(tag, wanted)| {
        published.status.tags.0.get(tag).is_some_and(|value| match value {
            serde_json::Value::String(text) => text == wanted,
            other => format!("{other}") == *wanted,
        })
    })
}

fn value<'a>(query: &'a [Parameter], name: &str) -> Option<&'a str> {
    query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// The allowed lag in bytes: `1048576`, `16kB`, `1.5MB`. As in Patroni (`parse_int`), an invalid value sets no limit. A
/// negative one counts as 0.
fn limit(query: &[Parameter]) -> Option<u64> {
    let limit = parse_long(value(query, "lag")?, Some(Unit::BYTE)).ok()?;
    Some(u64::try_from(limit).unwrap_or(0))
}

/// The time since the last loop iteration.
pub(super) fn loop_age(published: &StatusSnapshot, now: Instant) -> Millis {
    now.since(published.at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_read_as_by_patroni() {
        let limit = |text: &str| limit(&[("lag".to_owned(), text.to_owned())]);
        for (text, expected) in [
            ("7", Some(7)),
            ("10MB", Some(10 << 20)),
            ("1.5MB", Some(3 << 19)),
            (" 16 kB", Some(16 << 10)),
            ("-1", Some(0)),
            ("10mb", None),
            ("much", None),
            ("", None),
        ] {
            assert_eq!(limit(text), expected, "{text:?}");
        }
    }
}
