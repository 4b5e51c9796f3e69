//! Finds the parameters, the environment and the durability of a commit on each side of a move.

use std::collections::BTreeSet;
use std::time::Duration;

use pgha_behavior::Difference;
use pgha_behavior::settings::durability::{Durability, lost_consumer};
use pgha_behavior::settings::parameters::{Comparison, INHERITED, Side, from_environment};
use pgha_behavior::settings::{Server, Values, environment as variables};
use pgha_client::Client;
use pgha_commands::adopt::survey::{DescribePatroni, FindServer};
use pgha_commands::behavior::settings::{FindPaths, ParseSettings, ReadSettings, RecallSource, RecordSource};
use pgha_core::postgres::parameters::preload;
use pgha_core::wire::{ClusterConfig, ClusterSettings};
use pgha_inventory::model::{Cluster, Host};

use super::environment;
use super::sides::{Kind, Manager, Move, New};
use crate::host::agent::Agent;
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::cluster_settings::{initial, strict};
use crate::roles::planned_parameters;

const STEP: &str = "compare the settings";
const TIMEOUT: Duration = Duration::from_secs(120);
const AGENT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn differences(it: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    let remote = it.old.remote;
    let old = remote.ask(STEP, &ReadSettings(it.old.server.clone()), TIMEOUT).await?;
    if it.kind == Kind::Adoption && it.carries {
        remote.ask(STEP, &RecordSource(it.old.server.clone()), TIMEOUT).await?;
    }
    let (running, mut sides, mut all) = (environment::of_old(it).await?, Vec::new(), Vec::new());
    let paths = remote.ask(STEP, &FindPaths(variables::paths(running.clone())), TIMEOUT).await?;
    for new in &it.new {
        let Some(side) = Box::pin(side(it, new, &old)).await? else { continue };
        let (mut before, after) = (running.clone(), environment::of_new(it, new).await?);
        if it.kind == Kind::NewMember {
            // The same run gives the inventory's variables to the other members.
            before.extend(after.clone());
        }
        all.extend(variables::compare(before, after, &side.host));
        let found = new.remote.ask(STEP, &FindPaths(paths.clone()), TIMEOUT).await?;
        let missing: BTreeSet<&String> = paths.difference(&found).map(|(name, _)| name).collect();
        all.extend(missing.into_iter().map(|name| variables::missing_path(name, &side.host)));
        sides.push(side);
    }
    let comparison = Comparison { old: &old, sides: &sides, is_upgrade: it.kind == Kind::MajorUpgrade };
    // The old host is certain to have the locales and time zones of the present values.
    let beside = it.new.iter().find(|new| new.remote.host.name == remote.host.name);
    let bin_dir = beside.map_or(&it.old.server.bin_dir, |new| &new.bin_dir).clone();
    let request = ParseSettings { bin_dir, questions: comparison.questions().into_iter().collect() };
    let answers = remote.ask(STEP, &request, TIMEOUT).await?;
    all.extend(comparison.differences(&answers.into_iter().collect()));
    all.extend(Box::pin(durability(it, &old)).await?);
    Ok(all)
}

/// The parameters that are set on the old side and on a new host; `None` if that host will not have the primary.
async fn side(it: &Move<'_>, new: &New<'_>, old: &Server) -> Result<Option<Side>, Failure> {
    let (host, mut before) = (new.remote.host, old.configured());
    let after = match (it.kind, new.manager, &new.standby) {
        // Each member keeps its files.
        (Kind::MajorUpgrade, ..) => old.configured(),
        (_, Manager::Source(_), _) => match new.remote.ask(STEP, &RecallSource, TIMEOUT).await? {
            Some(record) => record.parameters,
            None => return Ok(None),
        },
        _ if host.tags.nofailover || host.tags.is_delayed() => return Ok(None),
        (_, _, Some(standby)) => new.remote.ask(STEP, &ReadSettings(standby.clone()), TIMEOUT).await?.configured(),
        (Kind::NewMember, Manager::Pgha { cluster, .. }, None) => {
            let stored = cluster_settings(it.old.remote).await?.parameters;
            // The same run applies the inventory to the old side.
            before = planned(cluster, it.old.remote.host, &old.included, &stored, &old.altered);
            planned(cluster, host, &old.included, &stored, &Values::new())
        }
        (Kind::Adoption, Manager::Pgha { cluster, .. }, None) => {
            let (mut included, mut altered) = (Values::new(), Values::new());
            let mut sources = cluster.adoption_in_place().into_iter().flat_map(|adoption| &adoption.hosts);
            if let Some(source) = sources.find(|source| source.host.name == host.name) {
                let server = new.remote.ask(STEP, &FindServer(source.data_dir.clone()), TIMEOUT).await?;
                altered = new.remote.ask(STEP, &ReadSettings(server), TIMEOUT).await?.altered;
            } else if cluster.adoption_to_new_hosts().is_some() {
                included = old.configured();
                included.retain(|name, _| INHERITED.contains(&name.as_str()));
            }
            planned(cluster, host, &included, &initial(cluster).parameters, &altered)
        }
        // A member of the other site that is down can take over once it is back.
        (_, Manager::Pgha { cluster, .. }, None) => {
            let stored = match it.new.iter().find(|other| other.standby.is_some()) {
                Some(other) => cluster_settings(other.remote).await?,
                None => initial(cluster),
            };
            planned(cluster, host, &old.included, &stored.parameters, &Values::new())
        }
    };
    Ok(Some(Side { host: new.remote.name(), before, after }))
}

/// All levels of a member's parameters, from the lowest to the highest.
fn planned(cluster: &Cluster, host: &Host, included: &Values, stored: &Values, altered: &Values) -> Values {
    let mut all = from_environment(&cluster.environment.variables);
    all.extend(included.clone());
    all.extend(planned_parameters(cluster, host, stored));
    for (name, value) in altered {
        preload::apply(&mut all, name, value);
    }
    all
}

/// Only these two moves lead to other cluster settings. The way back restores the source as its operator has set it up.
async fn durability(it: &Move<'_>, old: &Server) -> Result<Vec<Difference>, Failure> {
    let Some(new) = it.new.iter().max_by_key(|new| new.standby.is_some()) else { return Ok(Vec::new()) };
    let (Kind::Adoption | Kind::SiteSwitchover, Manager::Pgha { cluster, .. }) = (it.kind, new.manager) else {
        return Ok(Vec::new());
    };
    let before = match it.old.manager {
        Manager::Pgha { .. } => Some(cluster_settings(it.old.remote).await?),
        Manager::Source(source) => {
            let patroni = it.old.remote.ask(STEP, &DescribePatroni(source.data_dir.clone()), TIMEOUT).await?;
            patroni.map(|patroni| ClusterConfig::new(patroni.dynamic).settings().clone())
        }
    };
    let after = if new.standby.is_some() { cluster_settings(new.remote).await? } else { initial(cluster) };
    let confirming = cluster.members().filter(|host| strict::may_confirm(host)).count();
    // Only in place is it known which member will be the primary.
    let primary = cluster.adoption_in_place().map(|_| it.old.remote.host);
    let standbys = confirming.saturating_sub(usize::from(primary.is_none_or(strict::may_confirm)));
    let names = old.settings.get("synchronous_standby_names").map_or("", |it| it.value.as_str());
    let weaker = Durability::running(names, before.as_ref()).compare(Durability::managed(&after, standbys));
    Ok(weaker.into_iter().chain(old.synchronous_consumers.iter().map(|name| lost_consumer(name))).collect())
}

async fn cluster_settings(member: &Remote<'_>) -> Result<ClusterSettings, Failure> {
    let config = Agent::new(&member.session, AGENT_TIMEOUT).ask(Client::config).await;
    let config = config.ok_or_else(|| member.failure(STEP, "the agent does not return the cluster settings"))?;
    Ok(config.settings().clone())
}
