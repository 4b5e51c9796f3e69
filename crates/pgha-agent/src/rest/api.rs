//! The state that all REST handlers share, and their response types.

use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tokio::sync::{mpsc, watch};

use crate::context::Context;
use crate::ha_loop::{Command, StatusSnapshot};

/// The state that all handlers share.
#[derive(Clone)]
pub(super) struct Api {
    pub(super) context: Arc<Context>,
    pub(super) published: watch::Receiver<Arc<StatusSnapshot>>,
    pub(super) commands: mpsc::Sender<Command>,
}

/// Extracts the latest snapshot.
pub(super) struct Now(pub(super) Arc<StatusSnapshot>);

impl FromRequestParts<Api> for Now {
    type Rejection = Infallible;

    async fn from_request_parts(_: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        Ok(Self(api.published.borrow().clone()))
    }
}

/// Why something is not done.
#[derive(Debug)]
pub(super) struct Refusal(pub(super) StatusCode, pub(super) String);

/// The result of a handler.
pub(super) type Answer = Result<Response, Refusal>;

impl Refusal {
    /// The request is malformed.
    pub(super) fn bad(why: impl Display) -> Self {
        Self(StatusCode::BAD_REQUEST, why.to_string())
    }

    /// The request is well-formed, but has an invalid value.
    pub(super) fn unusable(why: impl Display) -> Self {
        Self(StatusCode::UNPROCESSABLE_ENTITY, why.to_string())
    }

    /// Not now, or not here.
    pub(super) fn unavailable(why: impl Display) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, why.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

pub(super) fn json(body: &impl Serialize) -> Response {
    match serde_json::to_vec(body) {
        Ok(bytes) => text_of(StatusCode::OK, bytes.into()),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

pub(super) fn text_of(status: StatusCode, json: Bytes) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], json).into_response()
}
