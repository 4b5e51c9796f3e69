//! What a restore asks of the running cluster: a restore point on the primary, and whose turn a scheduled test is.

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::wire::rest::RestorePoint;

use crate::config::reloadable::LoadedConfig;
use crate::config::secrets::read_secrets;
use crate::config::tls::Certificates;
use crate::{dcs, peer_client};

fn credentials(config: &Config) -> anyhow::Result<LoadedConfig> {
    let (secrets, certificates) = (read_secrets(config)?, Certificates::read(config)?);
    Ok(LoadedConfig { settings: config.reloadable(), secrets, certificates })
}

/// Has the primary archive its WAL up to now. It asks ZooKeeper, because a restore in place has stopped the local agent.
pub(super) async fn restore_point(config: &Config) -> anyhow::Result<RestorePoint> {
    let agent = peer_client::client(&dcs::leader(config).await?, &credentials(config)?);
    Ok(agent.context("the primary has published no REST address")?.restore_point().await?)
}

/// Whether this member runs the scheduled test: the first streaming standby by name does, or else the primary.
pub(super) async fn is_own_turn(config: &Config) -> anyhow::Result<bool> {
    let view = peer_client::agent_at(&config.rest.advertise, &credentials(config)?)?.cluster().await?;
    let candidates = view.members.iter().filter(|member| member.role.is_leader() || member.state == "streaming");
    let chosen = candidates.min_by_key(|member| (member.role.is_leader(), &member.name));
    Ok(chosen.is_some_and(|member| member.name == config.name.as_str()))
}
