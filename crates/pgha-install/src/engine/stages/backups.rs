//! Keeps a run from shortening the recovery window.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use pgha_client::Client;
use pgha_core::restore::Catalog;

use super::hosts::Hosts;
use super::preflight::failures;
use crate::engine::outcome::Outcome;
use crate::host::agent::{Agent, Reply};
use crate::host::facts::Facts;
use crate::inventory::backups::Backups;
use crate::roles::{only_copies, registry};

/// pgBackRest first waits for the repositories that are down.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Ends the run if it would take away the only copy of a part of the recovery window.
pub(crate) async fn require_other_copies(hosts: &Hosts<'_>, all: &BTreeMap<String, Facts>) -> Result<(), Outcome> {
    let retiring = only_copies::retiring(hosts.blueprint, all);
    if retiring.is_empty() {
        return Ok(());
    }
    let days = hosts.blueprint.cluster.backups().map_or(0, Backups::retained_days);
    let catalog = Box::pin(catalog(hosts, all)).await;
    hosts.require_none(failures(only_copies::refusals(&retiring, &catalog, days, Timestamp::now())))
}

/// Empty if no member can list the repositories.
async fn catalog(hosts: &Hosts<'_>, all: &BTreeMap<String, Facts>) -> Catalog {
    for remote in hosts.remotes.iter().filter(|remote| all.get(&remote.name()).is_some_and(registry::runs_agent)) {
        if let Ok(Reply::Answer(backups)) = Agent::new(&remote.session, TIMEOUT).query(Client::backups).await {
            return backups.catalog;
        }
    }
    Catalog::default()
}
