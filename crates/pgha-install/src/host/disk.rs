//! The free space on a host.

use std::time::Duration;

use pgha_ssh::{Session, quote};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn available_bytes(session: &Session, directory: &str) -> Result<u64, String> {
    let command = format!("df --output=avail -B1 {}", quote(directory));
    let output = Box::pin(session.run(&command, &[], TIMEOUT)).await.map_err(|error| error.to_string())?;
    let bytes = output.stdout.split_whitespace().next_back().and_then(|bytes| bytes.parse().ok());
    bytes.ok_or_else(|| format!("cannot get the free space in {directory}: {}", output.error_summary()))
}
