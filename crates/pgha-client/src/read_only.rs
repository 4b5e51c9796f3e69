//! The credential with which Prometheus and browsers read the status.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Its user name.
pub const USER: &str = "monitoring";

/// Its password. It is derived from the one for changes, so it is rotated and reclaimed with that, and no host stores it.
pub fn password(rest_password: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, rest_password.as_bytes());
    URL_SAFE_NO_PAD.encode(hmac::sign(&key, b"pgha read-only"))
}

#[cfg(test)]
mod tests {
    /// Prometheus has a copy, so an upgrade must not change it.
    #[test]
    fn the_password_stays_the_same() {
        assert_eq!(super::password("secret"), "7hANr8OmDMPiDVVUjcC9k546Vw8vBCD3dAhVNCaLn2k");
    }
}
