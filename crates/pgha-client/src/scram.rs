//! Compares a password with a SCRAM verifier from `pg_authid`, without logging in.
//!
//! This needs the stored salt and iteration count; `postgres-protocol` only generates verifiers with a new salt.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A verifier with more iterations would take too long to check, and to log in with.
const MOST_ITERATIONS: u32 = 1_000_000;

/// Whether a login with `password` would succeed (RFC 5802, section 3). An MD5 hash never matches.
pub fn matches(verifier: &str, password: &str) -> bool {
    keys(verifier, password).is_some_and(|keys| verifier.ends_with(&keys))
}

/// The end of the verifier that this password has with the same salt.
fn keys(verifier: &str, password: &str) -> Option<String> {
    let (parameters, _) = verifier.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
    let (iterations, salt) = parameters.split_once(':')?;
    let iterations = iterations.parse::<NonZeroU32>().ok().filter(|count| count.get() <= MOST_ITERATIONS)?;
    // Like libpq, use the password as it is if SASLprep rejects it.
    let password = stringprep::saslprep(password).unwrap_or(password.into());
    let (salt, mut salted) = (STANDARD.decode(salt).ok()?, [0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
    let key = hmac::Key::new(hmac::HMAC_SHA256, &salted);
    let stored = digest::digest(&digest::SHA256, hmac::sign(&key, b"Client Key").as_ref());
    Some(format!("${}:{}", STANDARD.encode(stored), STANDARD.encode(hmac::sign(&key, b"Server Key"))))
}

#[cfg(test)]
mod tests {
    use postgres_protocol::password::{md5, scram_sha_256};

    use super::*;

    #[test]
    fn only_the_right_password_matches() {
        for password in ["secret", "r:e\\p", "soft\u{AD}hyphen", "bell\u{7}"] {
            let verifier = scram_sha_256(password.as_bytes());
            assert!(matches(&verifier, password) && !matches(&verifier, "other"), "{password}");
            assert!(!matches(&md5(password.as_bytes(), "role"), password) && !matches("", password));
        }
    }
}
