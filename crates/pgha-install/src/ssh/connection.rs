//! SSH over a stream: with the right host, and logged in.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use russh::Preferred;
use russh::client::{self, Handle};
use russh::keys::{HashAlg, PublicKey, PublicKeyOrCertificate};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::auth;
use super::error::SshError;
use super::keyring::Keyring;
use super::known_hosts::{self, KnownHosts, Verdict};
use crate::inventory::model::Login;

/// How long a host may take to begin with SSH.
const SPEAK: Duration = Duration::from_secs(15);

/// Which host keys are good.
#[derive(Debug, Clone)]
pub struct Trust {
    /// The file that recorded keys come from and accepted ones go to.
    pub file: PathBuf,
    /// Whether a key that the file does not know is accepted and recorded.
    pub accept_unknown: bool,
}

/// Checks the host's key.
pub(super) struct Keys {
    trust: Trust,
    known: KnownHosts,
    address: String,
    name: String,
    port: u16,
}

impl Keys {
    fn check(&self, shown: &PublicKeyOrCertificate) -> Result<(), SshError> {
        let names = [&*self.address, &*self.name];
        let (key, verdict) = match shown {
            PublicKeyOrCertificate::PublicKey { key, .. } => (key.clone(), self.known.judge(&names, self.port, key)),
            PublicKeyOrCertificate::Certificate(certificate) => {
                let now = u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or_default();
                let verdict = self.known.judge_certificate(&names, self.port, certificate, now);
                (PublicKey::from(certificate.public_key().clone()), verdict)
            }
        };
        let (address, file) = (self.address.clone(), self.trust.file.clone());
        let fingerprint = key.fingerprint(HashAlg::Sha256).to_string();
        match verdict {
            Verdict::Known => Ok(()),
            Verdict::Invalid { why } => Err(SshError::Certificate { address, why }),
            Verdict::Changed { line } => Err(SshError::ChangedKey { address, fingerprint, file, line }),
            Verdict::Revoked { line } => Err(SshError::RevokedKey { address, file, line }),
            Verdict::Unknown if self.trust.accept_unknown => known_hosts::record(&file, &address, self.port, &key)
                .map_err(|source| SshError::KnownHosts { path: file, source }),
            Verdict::Unknown => {
                Err(SshError::UnknownKey { address, algorithm: key.algorithm().to_string(), fingerprint, file })
            }
        }
    }
}

impl client::Handler for Keys {
    type Error = SshError;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, SshError> {
        self.check(shown).map(|()| true)
    }
}

/// What SSH is spoken over.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Begins SSH over a stream, sees that the right host is at its other end, and logs in. A host may be recorded by a second name.
pub(super) async fn speak(
    stream: Box<dyn Stream>,
    address: &str,
    name: Option<&str>,
    login: &Login,
    trust: &Trust,
    keyring: &Keyring,
) -> Result<Handle<Keys>, SshError> {
    let known =
        KnownHosts::load(&trust.file).map_err(|source| SshError::KnownHosts { path: trust.file.clone(), source })?;
    let names = [address, name.unwrap_or(address)];
    let mut preferred = Preferred::default();
    let recorded = known.algorithms(&names, login.port);
    let (first, rest): (Vec<_>, Vec<_>) = preferred.key.iter().cloned().partition(|algorithm| {
        recorded.iter().any(|own| own == algorithm || (own.clone().is_rsa() && algorithm.clone().is_rsa()))
    });
    preferred.key = first.into_iter().chain(rest).collect::<Vec<_>>().into();
    if known.has_authority(&names, login.port) {
        preferred.host_key_certificates = preferred.key.clone();
    }
    let config = client::Config {
        preferred,
        nodelay: true,
        keepalive_interval: Some(Duration::from_secs(15)),
        keepalive_max: 3,
        ..client::Config::default()
    };
    let [address, name] = names.map(str::to_owned);
    let keys = Keys { trust: trust.clone(), known, address: address.clone(), name, port: login.port };
    let silent = |_elapsed| SshError::Unreachable {
        address: address.clone(),
        port: login.port,
        why: format!("no SSH handshake within {} s", SPEAK.as_secs()),
    };
    let mut handle = timeout(SPEAK, client::connect_stream(Arc::new(config), stream, keys)).await.map_err(silent)??;
    // Somebody may have to be asked for a passphrase.
    auth::log_in(&mut handle, login, keyring).await.map_err(|why| SshError::Login {
        user: login.user.clone(),
        address: address.clone(),
        why,
    })?;
    Ok(handle)
}
