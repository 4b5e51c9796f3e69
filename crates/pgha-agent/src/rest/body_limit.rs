//! The size limit of request bodies.

use axum::body::HttpBody as _;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

/// Half of the largest request that ZooKeeper accepts.
pub(super) const BYTES: usize = 512 << 10;

/// Refuses a body by its `Content-Length`, before any of it is read. axum cuts off one without that header.
pub(super) async fn check(request: Request, next: Next) -> Response {
    let length = request.body().size_hint().lower();
    if length > BYTES as u64 {
        let why = format!("the body has {length} bytes, and the limit is {BYTES}");
        return (StatusCode::PAYLOAD_TOO_LARGE, why).into_response();
    }
    next.run(request).await
}
