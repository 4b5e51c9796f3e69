//! Section `[clone]`: another cluster's repository, from which a new cluster gets its data.

use std::collections::BTreeMap;

use pgha_core::restore::Target;
use pgha_core::types::name::ClusterName;
use serde::Deserialize;

use super::backup_schema::S3Section;
use super::backups::S3;
use super::spanned::Spanned;

/// Section `[clone]`, as the operator writes it.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloneSection {
    /// Name of the source cluster.
    pub cluster: Spanned<String>,
    /// The time to restore to, as a string with a zone. Default: the end of its archive.
    pub time: Option<Spanned<String>>,
    /// Its `[archive.s3]`, with an access key. `encrypt` defaults to `false`.
    pub s3: S3Section,
    /// SQL scripts that run before any client connects, by database.
    #[serde(default)]
    pub sql: BTreeMap<String, String>,
    /// Lets SQL open network connections, as foreign tables, subscriptions and untrusted languages do.
    #[serde(default)]
    pub allow_network: bool,
}

/// The source of a clone.
#[derive(Debug, Clone)]
pub struct CloneSource {
    /// Its name, which is also that of its stanza.
    pub cluster: ClusterName,
    /// Where recovery stops.
    pub target: Target,
    /// Its repository.
    pub s3: S3,
    /// Masking scripts, by database.
    pub sql: BTreeMap<String, String>,
    /// Whether SQL may open network connections.
    pub allow_network: bool,
}
