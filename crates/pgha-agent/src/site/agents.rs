//! Long-polls `GET /pgha/site` of one agent of the other site, so that a change arrives in half a round trip.

use std::sync::Arc;
use std::time::Duration;

use pgha_client::{Client, ClientError, Deadlines};
use pgha_core::types::address::Address;
use pgha_host::clock;

use super::responses::Responses;
use crate::context::Context;

/// For a connection, and for a response beyond the time that the agent may hold it.
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// It identifies itself by its certificate alone: the other site must not learn this cluster's REST password.
pub(super) fn client(context: &Context, address: &Address) -> Result<Client, ClientError> {
    let deadlines = Deadlines { connect: TIMEOUT, read: TIMEOUT, ..Deadlines::default() };
    let encryption = context.reloadable.current().encryption();
    Ok(Client::new(&address.to_string())?.encrypted(encryption).with_deadlines(deadlines))
}

/// Runs until it is aborted.
pub(super) async fn watch(context: Arc<Context>, address: Address, responses: Arc<Responses>) {
    let wait = context.config.timing().heartbeat.duration();
    // The connection, and the fingerprint of its last response.
    let mut open: Option<(Client, u64)> = None;
    loop {
        let (sent, was_open, kept) = (clock::now(), open.is_some(), open.take());
        let request = async {
            let (agent, known) = match kept {
                Some((agent, known)) => (agent, Some(known)),
                None => (client(&context, &address)?.connected().await?, None),
            };
            let response = agent.next_site(known, wait).await?;
            Ok::<_, ClientError>((agent, response))
        };
        match Box::pin(request).await {
            Ok((agent, (report, fingerprint))) => {
                open = Some((agent, fingerprint));
                responses.record(&address, sent, Ok(report));
            }
            // An agent that restarts closes its connections, but keeps its port.
            Err(ClientError::Broken { .. }) if was_open => {}
            Err(error) => {
                responses.record(&address, sent, Err(error.to_string()));
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}
