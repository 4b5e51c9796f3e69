//! `PATCH` and `PUT /config`, which change the cluster settings, and `POST /reload`.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse;
use pgha_core::wire::rest::REMARK_HEADER;
use pgha_core::wire::{ClusterConfig, Znode};
use pgha_member::member::Stopping;
use pgha_postgres::validation::cluster_change::newly_refused;
use serde_json::{Map, Value};
use tokio::sync::oneshot;

use super::api::{Answer, Api, Now, Refusal, json};
use super::requests::{file, snapshot_when, write};
use crate::ha_loop::{Command, StatusSnapshot};

/// The files of the configuration are read within this, unless their disk hangs.
const READING: Duration = Duration::from_secs(10);

/// Responds with what was applied. The status is 202, because to Patroni's tools 200 means that nothing changed.
pub(super) async fn reload(State(api): State<Api>) -> Answer {
    let (answer, answered) = oneshot::channel();
    file(&api, Command::Reload(answer)).await?;
    match tokio::time::timeout(READING, answered).await {
        Ok(Ok(Ok(taken))) => Ok((StatusCode::ACCEPTED, taken).into_response()),
        Ok(Ok(Err(why))) => Err(Refusal::unusable(why)),
        Ok(Err(_)) => Err(Refusal::unavailable(Stopping)),
        Err(_) => Err(Refusal::unavailable(format_args!(
            "reading agent.toml takes longer than {READING:?}; it will be applied once it has been read"
        ))),
    }
}

/// Merges the body into the settings; `null` removes one. If another write comes first, it is merged into that one's result.
pub(super) async fn patch(State(api): State<Api>, Now(mut published): Now, body: Bytes) -> Answer {
    let patch = object(&body)?;
    loop {
        let (config, seen) = (published.documents.config.as_ref(), published.documents.config.version);
        let config = config.ok_or_else(|| Refusal::unavailable("the cluster has no settings yet"))?;
        let saved = save(&api, &published, &config.patched(&patch)).await;
        if !matches!(saved, Err(Refusal(StatusCode::CONFLICT, _))) {
            return saved;
        }
        published = snapshot_when(&api, |now| now.documents.config.version != seen).await;
        if published.documents.config.version == seen {
            return saved;
        }
    }
}

/// Replaces all settings.
pub(super) async fn put(State(api): State<Api>, Now(published): Now, body: Bytes) -> Answer {
    save(&api, &published, &ClusterConfig::new(object(&body)?)).await
}

fn object(body: &[u8]) -> Result<Map<String, Value>, Refusal> {
    serde_json::from_slice(body).map_err(|error| Refusal::bad(format_args!("the body is not a JSON object: {error}")))
}

/// Stores the settings unless they have new errors. Errors that are already stored must not prevent an operator from
/// pausing the cluster.
async fn save(api: &Api, published: &StatusSnapshot, config: &ClusterConfig) -> Answer {
    let before = Option::clone(&published.documents.config).unwrap_or_else(|| ClusterConfig::new(Map::new()));
    let without_effect = config.without_effect(&before, &published.documents.members);
    // Accepted with a warning, as Patroni accepts them: the member keeps its slot.
    let ignored = &published.documents.ignored_slots(config) - &published.documents.ignored_slots(&before);
    let ignored: Vec<String> = ignored.iter().map(|slot| format!("{slot}; the entry is ignored")).collect();
    let (context, after) = (api.context.clone(), config.clone());
    // The validation runs `postgres`, so it blocks.
    let validation = tokio::task::spawn_blocking(move || {
        let catalog = context.catalog();
        let (known, remarks) = (before.remarks(&catalog), after.remarks(&catalog));
        let remarks: Vec<String> = remarks.into_iter().filter(|remark| !known.contains(remark)).collect();
        (newly_refused(&context, &before, &after), remarks)
    });
    let (refused, remarks) =
        validation.await.map_err(|error| Refusal(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    if !refused.is_empty() {
        let lines: Vec<String> = refused.iter().map(ToString::to_string).collect();
        return Err(Refusal::bad(lines.join("\n")));
    }
    write(api, Znode::Config, config.render(), published.documents.config.version).await?;
    let mut answer = json(config.raw());
    for remark in remarks.into_iter().chain(without_effect).chain(ignored) {
        // A header holds no other characters than these.
        let is_plain = |char: char| char.is_ascii_graphic() || char == ' ';
        let plain: String = remark.chars().map(|char| if is_plain(char) { char } else { '?' }).collect();
        if let Ok(value) = HeaderValue::from_str(&plain) {
            answer.headers_mut().append(REMARK_HEADER, value);
        }
    }
    Ok(answer)
}
