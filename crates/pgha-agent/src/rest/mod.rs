//! The HTTP interface: Patroni's, so that HAProxy, `patronictl`, dashboards and scripts work as they are.
//!
//! Answers are made from the last snapshot that the loop published, in memory; only calls that change something talk
//! to the loop. One thread answers everybody: nothing here waits for a disk, or for a lock that is held while one is written.

mod access;
mod api;
mod configuration;
mod connection_limiter;
mod cut_off;
mod documents;
mod failsafe;
mod health;
mod listener;
mod metrics;
mod peer_identity;
#[cfg(test)]
mod released;
mod requests;
mod restart;
mod slot_metrics;
mod source;
mod switchover;
mod timeout;
mod unlogged;
mod witness;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::routing::{MethodRouter, get, patch, post};
use axum::{Router, middleware};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::context::Context;
use crate::ha_loop::{Command, Published};
use crate::rest::api::Api;
use crate::rest::connection_limiter::Crowd;
use crate::rest::health::Check;
use crate::rest::peer_identity::{Origin, receive};

/// Begins to answer, on a thread of its own: many questions do not hold the loop up, nor the loop an answer.
pub(crate) fn serve(
    context: &Arc<Context>,
    kept: Option<std::net::TcpListener>,
    published: watch::Receiver<Arc<Published>>,
    commands: mpsc::Sender<Command>,
) -> anyhow::Result<()> {
    let address = &context.config.rest.listen;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listening = |kept| {
        let _reactor = runtime.enter();
        TcpListener::from_std(listener::listen(address, kept)?)
    };
    let listener = listening(kept).with_context(|| format!("rest.listen = {address:?}: cannot listen"))?;
    let api = Api { context: context.clone(), published, commands };
    let router = router(api.clone());
    runtime.spawn(cut_off::watch(api.clone()));
    std::thread::Builder::new()
        .name("rest".to_owned())
        // The unit's `RUST_MIN_STACK` is too small for the handlers of a debug build. Only used pages are locked.
        .stack_size(1 << 20)
        .spawn(move || runtime.block_on(answer(listener, router, api)))?;
    Ok(())
}

/// A connection on which nothing is asked for so long is closed.
const IDLE: Duration = Duration::from_secs(30);

/// Connections that cannot be accepted, for want of file descriptors say, are tried again after this.
const AGAIN: Duration = Duration::from_millis(100);

async fn answer(listener: TcpListener, router: Router, api: Api) {
    let crowd = Crowd::default();
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE);
    loop {
        let (stream, client) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a REST connection");
                tokio::time::sleep(AGAIN).await;
                continue;
            }
        };
        let Some(place) = crowd.enter(client.ip()) else { continue };
        let (http, router, api) = (http.clone(), router.clone(), api.clone());
        tokio::spawn(async move {
            let identity = api.context.live.now().certificates.identity.clone();
            match timeout(IDLE, receive(stream, client, identity.as_deref())).await {
                Ok(Ok((approach, stream))) => {
                    let service = service_fn(|mut request: Request<Incoming>| {
                        let (api, router) = (&api, &router);
                        async move {
                            // Balancers ask by the thousand: their way is the shortest.
                            if let Some(check) = Check::at(request.uri().path()) {
                                return Ok(health::answer(api, approach, client.ip(), check, &request).await);
                            }
                            request.extensions_mut().insert(approach);
                            request.extensions_mut().insert(Origin(client.ip()));
                            TowerToHyperService::new(router.clone()).call(request).await
                        }
                    });
                    if let Err(error) = http.serve_connection(TokioIo::new(stream), service).await {
                        tracing::debug!(%error, %client, "a REST connection failed");
                    }
                }
                Ok(Err(error)) => tracing::debug!(%error, %client, "cannot establish a REST connection"),
                Err(_) => {}
            }
            drop(place);
        });
    }
}

/// Every call that there is, but for health checks.
fn router(api: Api) -> Router {
    let documents = [
        ("/patroni", get(documents::patroni)),
        ("/pgha", get(documents::pgha)),
        ("/pgha/discarded", get(documents::discarded)),
        ("/pgha/unlogged", get(unlogged::unlogged)),
        ("/cluster", get(documents::cluster)),
        ("/config", get(documents::config)),
        ("/failsafe", get(documents::failsafe)),
        ("/history", get(documents::history)),
        ("/metrics", get(documents::metrics)),
    ];
    let changes = [
        ("/config", patch(configuration::patch).put(configuration::put)),
        ("/reload", post(configuration::reload)),
        ("/switchover", post(switchover::switchover).delete(switchover::cancel)),
        ("/failover", post(switchover::failover)),
        ("/restart", post(restart::restart).delete(restart::cancel)),
        ("/reinitialize", post(restart::reinitialize)),
        ("/failsafe", post(failsafe::promise)),
        ("/witness", post(witness::witness)),
        ("/pgha/source", post(source::report)),
    ];
    let changes = routes(changes).route_layer(middleware::from_fn_with_state(api.clone(), access::check));
    let private = middleware::from_fn_with_state(api.clone(), access::private);
    routes(documents).merge(changes).route_layer(private).fallback(health::nowhere).with_state(api)
}

/// As in Patroni, a slash at the end changes nothing.
fn routes<const N: usize>(calls: [(&str, MethodRouter<Api>); N]) -> Router<Api> {
    calls
        .into_iter()
        .fold(Router::new(), |router, (path, call)| router.route(path, call.clone()).route(&format!("{path}/"), call))
}
