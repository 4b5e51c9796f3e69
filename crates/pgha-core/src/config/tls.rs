//! The TLS sections of `agent.toml`: paths of the CA, certificate and key.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Sections `[tls]`, `[zookeeper.tls]` and `[postgres.tls]`: this member's certificate, and the CAs that it trusts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The certificates of the CAs that sign the members' certificates.
    pub authority: PathBuf,
    /// This member's certificate, for the address at which members and clients reach it.
    pub certificate: PathBuf,
    /// Its private key, which only the user `postgres` may read. It can be in the certificate's file.
    pub key: PathBuf,
    /// Whether peers must present a certificate. It must be `false` while some have none yet. It has no effect in `[tls]`.
    #[serde(default)]
    pub required: bool,
}

impl Tls {
    /// Each file, with its key.
    pub(super) fn files(&self, [authority, certificate, key]: [&'static str; 3]) -> [(&'static str, &PathBuf); 3] {
        [(authority, &self.authority), (certificate, &self.certificate), (key, &self.key)]
    }

    /// The PostgreSQL parameters that this section determines.
    pub const SETTINGS: [&'static str; 4] = ["ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file"];

    /// [`Self::SETTINGS`] with their values.
    pub fn settings(&self) -> impl Iterator<Item = (&'static str, String)> {
        let text = |path: &PathBuf| path.display().to_string();
        let values = ["on".to_owned(), text(&self.authority), text(&self.certificate), text(&self.key)];
        Self::SETTINGS.into_iter().zip(values)
    }
}
