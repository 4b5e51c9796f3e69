//! Authorization of REST requests: the TLS requirement, the allowlist, certificates and passwords.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pgha_client::read_only;
use pgha_core::config::VerifyClient;
use subtle::ConstantTimeEq as _;

use super::api::Api;
use super::peer_identity::{Origin, PeerIdentity};

/// What a client may learn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clearance {
    /// The status codes of health checks.
    Checks,
    /// All documents, without the settings that may be secret.
    Status,
    Everything,
}

impl Clearance {
    pub(super) fn of(api: &Api, peer: PeerIdentity, headers: &HeaderMap) -> Self {
        let (config, loaded) = (&api.context.config, api.context.reloadable.current());
        let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Basic "));
        let given = given.and_then(|given| STANDARD.decode(given.trim()).ok()).unwrap_or_default();
        let is = |user: &str, password: &str| bool::from(given.ct_eq(format!("{user}:{password}").as_bytes()));
        let password = &loaded.secrets.rest_password;
        if peer == PeerIdentity::Agent || is(&loaded.secrets.rest_username, password) {
            return Self::Everything;
        }
        let is_anonymous = matches!(peer, PeerIdentity::Clear | PeerIdentity::Encrypted);
        let is_reader = !is_anonymous || config.rest.verify_client == VerifyClient::None;
        if is_reader || is(read_only::USER, &read_only::password(password)) { Self::Status } else { Self::Checks }
    }
}

/// Rejects a request that lacks TLS or any credential, and adds the [`Clearance`] to the others.
pub(super) async fn private(
    State(api): State<Api>,
    Extension(peer): Extension<PeerIdentity>,
    mut request: Request,
    next: Next,
) -> Response {
    if !peer.may(api.context.config.rest.clear, false) {
        return tls_required();
    }
    let clearance = Clearance::of(&api, peer, request.headers());
    if clearance == Clearance::Checks && request.method().is_safe() {
        return unauthorized(
            "this request needs a client certificate, or the password that `pgha-install monitoring` writes",
        );
    }
    request.extensions_mut().insert(clearance);
    next.run(request).await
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
    Extension(clearance): Extension<Clearance>,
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
    // A browser adds the password of the status page to a form that any other site submits.
    if request.headers().contains_key(header::ORIGIN) {
        return (StatusCode::FORBIDDEN, "a web page cannot make changes").into_response();
    }
    if clearance == Clearance::Everything {
        next.run(request).await
    } else {
        unauthorized("no auth header received or wrong")
    }
}

fn unauthorized(text: &'static str) -> Response {
    (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Basic realm=\"pgha\"")], text).into_response()
}
