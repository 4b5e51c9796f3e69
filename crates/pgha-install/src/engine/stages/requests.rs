//! Adds what the agents cannot see of a command to `pghactl history`.

use std::time::Duration;

use pgha_client::Client;

use super::hosts::Hosts;
use crate::host::agents::Agents;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A failure does not stop the command.
pub(crate) async fn record_request(hosts: &Hosts<'_>, command: &str) {
    let mut agents = Agents::new(hosts.members(), TIMEOUT);
    let send = async |client: &Client| client.record_command(command).await;
    if let Err(refusal) = agents.send(&hosts.blueprint.secrets, send).await {
        hosts.remark(format!("`pghactl history` will not list this command: {}", refusal.cause));
    }
}
