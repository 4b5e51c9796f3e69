//! Authorization of REST requests: the TLS requirement, the allowlist, and either an agent's certificate or the
//! password from `secrets.toml`.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq as _;

use super::api::Api;
use super::peer_identity::{Origin, PeerIdentity};

/// Rejects a plaintext request if TLS is required for it.
pub(super) async fn private(
    State(api): State<Api>,
    Extension(peer): Extension<PeerIdentity>,
    request: Request,
    next: Next,
) -> Response {
    if peer.may(api.context.config.rest.clear, false) { next.run(request).await } else { tls_required() }
}

/// The response to a plaintext request that requires TLS.
pub(super) fn tls_required() -> Response {
    (StatusCode::FORBIDDEN, "this request requires TLS: use https://").into_response()
}

/// Rejects a request that is outside the allowlist, or has neither an agent's certificate nor the password.
pub(super) async fn check(
    State(api): State<Api>,
    Extension(peer): Extension<PeerIdentity>,
    Extension(origin): Extension<Origin>,
    request: Request,
    next: Next,
) -> Response {
    // The other site may only have this member's files checked before it rewinds or clones.
    let is_scan = request.uri().path() == "/pgha/source";
    if peer == PeerIdentity::SiteAgent && is_scan && api.context.reloadable.current().settings.is_paired() {
        return next.run(request).await;
    }
    if !peer.may_change(origin, &api.context.config.rest.allowlist) {
        return (StatusCode::FORBIDDEN, format!("{} is not in rest.allowlist", origin.0)).into_response();
    }
    if peer == PeerIdentity::Agent || is_authorized(&api, request.headers()) {
        return next.run(request).await;
    }
    let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"pgha\"")];
    (StatusCode::UNAUTHORIZED, challenge, "no auth header received or wrong").into_response()
}

fn is_authorized(api: &Api, headers: &HeaderMap) -> bool {
    let secrets = &api.context.reloadable.current().secrets;
    let expected = format!("{}:{}", secrets.rest_username, secrets.rest_password);
    let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Basic "));
    given
        .and_then(|given| STANDARD.decode(given.trim()).ok())
        .is_some_and(|given| given.ct_eq(expected.as_bytes()).into())
}
