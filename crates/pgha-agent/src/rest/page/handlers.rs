//! The routes of the status page, and the headers of its responses.
//!
//! No handler waits, and every response closes its connection. So open pages hold none of the connections that health
//! checks need, and no memory.

use std::future::ready;
use std::sync::{Arc, Mutex, PoisonError};

use axum::extract::{Path, State};
use axum::http::{HeaderName, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get};
use jiff::Timestamp;
use pgha_host::clock;
use serde::Serialize;

use super::assets::{Asset, FILES, INDEX};
use super::backups::{BackupCache, Backups};
use super::overview::Overview;
use super::peers::Peers;
use super::verdict::{Verdict, verdict};
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;
use crate::rest::api::{Api, Now, json};
use crate::rest::health::nowhere;

/// Only the agent's own files may load, and Trusted Types make the browser refuse to parse any string as HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

const HEADERS: [(HeaderName, &str); 5] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (header::CONNECTION, "close"),
];

/// The body of `GET /ui/status`.
#[derive(Serialize)]
struct Status {
    /// The page computes ages from the agent's clock, because the browser's may be wrong.
    now: Timestamp,
    verdict: Verdict,
    #[serde(flatten)]
    overview: Overview,
    backups: Backups,
}

/// What all open pages share.
#[derive(Default)]
struct Caches {
    peers: Peers,
    backups: BackupCache,
}

pub(in crate::rest) fn routes() -> [(&'static str, MethodRouter<Api>); 3] {
    let caches = Arc::new(Mutex::new(Caches::default()));
    [
        ("/ui", get(|| ready(asset(&INDEX)))),
        ("/ui/status", get(move |State(api): State<Api>, Now(now): Now| ready(status(&caches, &api.context, &now)))),
        ("/ui/{file}", get(file)),
    ]
}

fn status(caches: &Mutex<Caches>, context: &Context, published: &StatusSnapshot) -> Response {
    let mut caches = caches.lock().unwrap_or_else(PoisonError::into_inner);
    let reports = caches.peers.reports(context, published);
    let overview = Overview::new(context, published, &reports, clock::now());
    let backups = caches.backups.get(context, published);
    (HEADERS, json(&Status { now: Timestamp::now(), verdict: verdict(&overview), overview, backups })).into_response()
}

async fn file(Path(name): Path<String>) -> Response {
    match FILES.iter().find(|file| file.name == name) {
        Some(file) => asset(file),
        None => (HEADERS, nowhere().await).into_response(),
    }
}

fn asset(asset: &Asset) -> Response {
    (HEADERS, [(header::CONTENT_TYPE, asset.content_type)], asset.content).into_response()
}
