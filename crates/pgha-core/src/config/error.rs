//! The error for an invalid `agent.toml` or `secrets.toml`.

use crate::lease::timing::TimingError;

/// Why a configuration is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Invalid TOML, an unknown or missing key, or a value of the wrong type. The message shows the location.
    #[error("{0}")]
    Syntax(String),
    /// A value that has the right type but is invalid.
    #[error("{key} = {value}: {why}")]
    Value {
        /// Dotted key.
        key: &'static str,
        /// Its value.
        value: String,
        /// Why it is invalid.
        why: String,
    },
    /// Inconsistent timings.
    #[error(transparent)]
    Timing(#[from] TimingError),
}
