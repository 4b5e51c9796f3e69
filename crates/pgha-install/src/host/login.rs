//! Logs in to a host of the inventory.

use pgha_client::operator;
use pgha_inventory::model::Host;
use pgha_ssh::{Keyring, Session, SshError, Trust};

use super::facts::detect_platform;

/// Also detects the host's platform. A host that runs no command still counts as connected: its first step reports why.
pub(crate) async fn log_in(host: &Host, trust: &Trust, keyring: &Keyring) -> Result<Session, SshError> {
    let session =
        Box::pin(Session::connect(host, trust, keyring)).await?.exporting(operator::VARIABLE, &operator::login());
    let _repeated_with_the_facts = detect_platform(&session, host).await;
    Ok(session)
}
