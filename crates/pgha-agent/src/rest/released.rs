//! Checks routes, query parameters and metrics against the released interface.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use jiff::Timestamp;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::types::time::Millis;
use pgha_core::wire::{MemberRole, MemberState, PatroniStatus};
use pgha_interface::{check, check_page, metric_help, string_literals};
use pgha_zookeeper::{ServerState, ServerStatus};
use tokio::sync::{mpsc, watch};

use super::api::Api;
use super::health::{self, Check};
use super::metrics;
use super::peer_identity::{Origin, PeerIdentity};
use super::routes::router;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;
use crate::state::disk_trend::Space;
use crate::state::staleness::Staleness;

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A running standby with a reason, a finding and a ZooKeeper server, so that every metric has a sample.
pub(super) fn standby(dir: &Path) -> Api {
    let context = Context::for_test(dir, "db1");
    let test = r#"{"member":"db1","started":"2027-01-31T12:00:00Z","duration_seconds":1,"repository":1}"#;
    context.restore_test.learn([serde_json::from_str(test).unwrap()]);
    context.measurements.record_space("data", Space { size: 2, available: 1 }, false);
    let finding = Finding::LogicalSlotsUndeclared { slots: "app".to_owned() };
    let site = r#"{"mode":"standby","generation":1,"other_mode":"primary","lag_bytes":0,"lag_ms":0}"#;
    let mut published = StatusSnapshot {
        site: serde_json::from_str(site).unwrap(),
        running: true,
        staleness: Staleness { behind: Millis(1), isolated: Millis(1) },
        status: PatroniStatus::bare(MemberState::Running, MemberRole::Replica),
        reason: Some((Reason::Leading, Timestamp::UNIX_EPOCH)),
        findings: Arc::new(BTreeMap::from([(finding, Timestamp::UNIX_EPOCH)])),
        slots: BTreeMap::from([(pgha_core::types::name::SlotName::parse("cdc").unwrap(), Some(0))]),
        ..StatusSnapshot::new(&context.config, None)
    };
    published.zookeeper.servers = Arc::new([ServerStatus {
        is_local: false,
        address: "z:1".to_owned(),
        state: ServerState::Serves(None),
        took: Some(Duration::ZERO),
        misses: 0,
        connected: true,
    }]);
    Api { context: Arc::new(context), published: watch::channel(Arc::new(published)).1, commands: mpsc::channel(1).0 }
}

async fn health_status(api: &Api, method: &str, uri: &str) -> StatusCode {
    let request = Request::builder().method(method).uri(uri).body(()).unwrap();
    match Check::at(request.uri().path()) {
        Some(kind) => health::answer(api, PeerIdentity::Local, CLIENT, kind, &request).await.status(),
        None => StatusCode::NOT_FOUND,
    }
}

/// No route handles TRACE, so the router replies with the path's methods in `Allow` and runs no handler.
async fn routed_methods(api: &Api, path: &str) -> Vec<String> {
    let request = Request::trace(path).extension(PeerIdentity::Agent).extension(Origin(CLIENT));
    let service = TowerToHyperService::new(router(api.clone()));
    let response = service.call(request.body(Body::empty()).unwrap()).await.unwrap();
    let allowed = response.headers().get(header::ALLOW).map(|methods| methods.to_str().unwrap());
    allowed.into_iter().flat_map(|methods| methods.split(',')).map(str::to_owned).collect()
}

#[tokio::test]
async fn released_routes() {
    let dir = tempfile::tempdir().unwrap();
    let api = standby(dir.path());
    let literals = string_literals("pgha-agent/src/rest");
    let is_path = |text: &&str| text.starts_with('/') && !text.contains([' ', '?']);
    let mut entries = Vec::new();
    for path in literals.iter().map(String::as_str).filter(is_path).chain(["/"]) {
        entries.extend(routed_methods(&api, path).await.iter().map(|method| format!("{method} {path}")));
        for method in ["GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH", "DELETE"] {
            if health_status(&api, method, path).await != StatusCode::NOT_FOUND {
                entries.push(format!("{method} {path}"));
            }
        }
    }
    check("rest-routes", entries);
}

/// A parameter is listed if it can make a passing health check fail.
#[tokio::test]
async fn released_query_parameters() {
    let dir = tempfile::tempdir().unwrap();
    let api = standby(dir.path());
    assert_eq!(health_status(&api, "GET", "/replica").await, StatusCode::OK);
    let is_name = |text: &String| text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter));
    let mut entries = Vec::new();
    for name in string_literals("pgha-agent/src/rest/health.rs").into_iter().filter(is_name) {
        // The first form finds prefixes, such as `tag_*`.
        for uri in [format!("/replica?{name}*"), format!("/replica?{name}")] {
            if health_status(&api, "GET", &format!("{uri}=0")).await != StatusCode::OK {
                entries.push(format!("GET {uri}"));
                break;
            }
        }
    }
    check("rest-query-parameters", entries);
}

#[test]
fn released_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let api = standby(dir.path());
    let text = metrics::render(&api.context, &api.published.borrow());
    let mut entries = Vec::new();
    for sample in text.lines().filter(|line| !line.starts_with('#')) {
        let (name, rest) = sample.split_once('{').unwrap();
        entries.push(name.to_owned());
        for label in rest.split_once('}').unwrap().0.split(',') {
            let key = label.split_once('=').unwrap().0;
            entries.push(format!("{name}{{{key}}}"));
            // The values of the other labels come from the configuration, or are codes with their own lists.
            entries.extend(matches!(key, "of" | "cause").then(|| format!("{name}{{{label}}}")));
        }
    }
    for (name, _) in text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')) {
        assert!(entries.iter().any(|entry| entry == name), "{name} has no sample: extend `standby` so that it has one");
    }
    check("metrics", entries);
    check_page("metrics", metric_help(&text, &["cause", "of", "tag"]));
}
