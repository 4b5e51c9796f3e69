//! `POST /pgha/pooler/reconnect`: replaces the server connections of the poolers on all balancers.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use futures_util::future::join_all;
use pgha_core::wire::rest::ReconnectBody;

use super::api::{Answer, Api, Refusal};
use crate::pooler::Console;

pub(super) async fn reconnect(State(api): State<Api>, body: Bytes) -> Answer {
    let body =
        if body.is_empty() { ReconnectBody::default() } else { ReconnectBody::parse(&body).map_err(Refusal::bad)? };
    let (loaded, database) = (api.context.reloadable.current(), body.database.as_deref());
    let Some(pooler) = &loaded.settings.pooler else {
        let why = "the cluster has no pooler: the inventory has no section [pooler]";
        return Err(Refusal(StatusCode::PRECONDITION_FAILED, why.to_owned()));
    };
    tracing::info!(?database, "replacing the server connections of the poolers");
    let mut requests = Vec::new();
    for host in &pooler.balancers {
        for mut console in Console::all_of(host, &loaded) {
            let place = format!("{} ({})", host.name, console.address);
            requests.push(async move { (place, console.reconnect(database).await) });
        }
    }
    let (mut lines, mut has_failed) = (Vec::new(), false);
    for (place, result) in join_all(requests).await {
        has_failed |= result.is_err();
        lines.push(match result {
            Ok(0) => format!("{place}: no pool to reconnect"),
            Ok(_) => format!("{place}: each server connection is closed when its client releases it"),
            Err(error) => format!("{place}: not reconnected: {error}; check `pghactl why`, and try again"),
        });
    }
    let text = lines.join("\n");
    if has_failed { Err(Refusal::unavailable(text)) } else { Ok(text.into_response()) }
}
