//! pgBackRest's JSON, which is not always valid.

use serde::de::DeserializeOwned;

/// Output that does not have the expected form.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the output of pgbackrest")]
pub struct OutputError(#[source] serde_json::Error);

/// With a wrong passphrase, pgBackRest quotes undecrypted bytes as they are.
pub(super) fn parse<T: DeserializeOwned>(output: &[u8]) -> Result<T, OutputError> {
    let text = String::from_utf8_lossy(output).replace(char::is_control, " ");
    serde_json::from_str(&text).map_err(OutputError)
}
