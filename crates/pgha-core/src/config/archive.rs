//! Section `[archive]` of `agent.toml`: where WAL is archived.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Section `[archive]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum Archive {
    /// A pgBackRest repository.
    Pgbackrest {
        /// Name of the stanza.
        stanza: String,
        /// pgBackRest's own configuration file.
        #[serde(default = "default_pgbackrest_config")]
        config: PathBuf,
    },
    /// A directory that every member mounts.
    Directory {
        /// Its absolute path.
        path: PathBuf,
    },
}

fn default_pgbackrest_config() -> PathBuf {
    "/etc/pgbackrest/pgbackrest.conf".into()
}
