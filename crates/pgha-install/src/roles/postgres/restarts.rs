//! Which changes of `agent.toml` need a restart of the agent, a restart of PostgreSQL, or a paused cluster.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::Config;
use pgha_core::postgres::parameters::Catalog;
use pgha_inventory::Role;
use pgha_inventory::model::Host;
use pgha_preload::environment::{PARAMETER, REVISION, STARTED_WITH};

use super::installed::installed_config;
use super::names::{POSTGRES_ENVIRONMENT, POSTGRES_UNIT, STARTED_VARIABLES};
use super::{agent_config, levels, libraries, upgrade_state};
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::template::RenderError;

/// The name under which hosts record the digest of [`fixed_part`].
pub(super) const FIXED: &str = "/etc/pgha/agent.toml (but for its networks)";

/// A digest of a configuration without what a reload applies: the members' addresses, and the parameters that need no restart of
/// PostgreSQL. Other reloadable settings cause a restart on purpose: it makes the change roll through the hosts one at a time.
pub(super) fn fixed_part(text: &str) -> String {
    let config = Config::parse(text).map(|mut config| {
        let postgres = &mut config.postgres;
        let catalog = Catalog::built_in(postgres.version);
        postgres.replication_networks.clear();
        for level in [&mut postgres.defaults, &mut postgres.parameters] {
            level.retain(|name, _| is_of_start(&catalog, &name.to_ascii_lowercase()));
        }
        serde_json::to_vec(&config).unwrap_or_default()
    });
    Content::new(config.unwrap_or_default()).sum().to_owned()
}

/// Whether the configuration `text` has other parameters than the installed one.
pub(super) fn changes_parameters(facts: &Facts, text: &str) -> bool {
    let levels = |config: Config| (config.postgres.defaults, config.postgres.parameters);
    installed_config(facts).map(levels) != Config::parse(text).ok().map(levels)
}

fn is_of_start(catalog: &Catalog, name: &str) -> bool {
    catalog.awaits_restart(name) || libraries::awaits_restart(name)
}

/// The changed parameters that need a restart of PostgreSQL.
fn awaiting_restart(context: &HostContext<'_>) -> Result<Vec<String>, RenderError> {
    let (Some(before), Ok(after)) = (installed_config(context.facts), Config::parse(&agent_config::render(context)?))
    else {
        return Ok(Vec::new());
    };
    let stored = levels::stored(context.all);
    let settings = |config: Config| {
        let mut settings = levels::effective(&config.postgres, &stored);
        settings.insert("listen_addresses".to_owned(), config.postgres.listen);
        settings
    };
    let (before, after) = (settings(before), settings(after));
    let catalog = Catalog::built_in(context.cluster.version);
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let differs = |name: &&String| before.get(*name) != after.get(*name) && is_of_start(&catalog, name);
    let library = lacks_library(context).then(|| PARAMETER.to_string_lossy().into_owned());
    let environment = has_old_environment(context).then(|| "postgres.environment".to_owned());
    Ok(names.into_iter().filter(differs).cloned().chain(library).chain(environment).collect())
}

/// What the run does to the members' parameters besides setting them.
pub(super) fn side_effects(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> BTreeSet<String> {
    let (cluster, stored, mut effects) = (&blueprint.cluster, levels::stored(all), BTreeSet::new());
    for host in cluster.members() {
        let Some(facts) = all.get(host.name.as_str()) else { continue };
        // The plan reports a rendering error.
        let text = agent_config::render(&HostContext { blueprint, cluster, host, facts, all }).unwrap_or_default();
        if let (Some(before), Ok(after)) = (installed_config(facts), Config::parse(&text)) {
            effects.extend(levels::side_effects(&before.postgres, &after.postgres, &stored));
        }
    }
    effects
}

/// Why PostgreSQL needs a restart that no parameter shows.
pub(super) fn outdated_start(context: &HostContext<'_>) -> Option<&'static str> {
    let library = lacks_library(context).then_some("PostgreSQL must load pgha's library");
    library.or_else(|| has_old_environment(context).then_some("PostgreSQL must get its new environment"))
}

/// During a pause or a major upgrade, restarts stay pending.
fn may_restart(context: &HostContext<'_>) -> bool {
    let all = context.all;
    let has_reserve = context.cluster.members().any(|member| upgrade_state::is_reserve(&member.name, all.values()));
    context.facts.runs(POSTGRES_UNIT) && !has_reserve && !all.values().any(|facts| facts.paused)
}

/// Whether PostgreSQL was last started with this version's server library, if it has started since the host's boot.
pub(in crate::roles) fn started_with_library(facts: &Facts) -> Option<bool> {
    let current = format!("{STARTED_WITH}=\"{}\"", REVISION.to_string_lossy());
    Some(facts.files.get(POSTGRES_ENVIRONMENT)?.text.as_ref()?.lines().any(|line| line == current))
}

fn lacks_library(context: &HostContext<'_>) -> bool {
    may_restart(context) && started_with_library(context.facts) != Some(true)
}

/// Whether it was started with other variables than those of `postgres.environment`.
fn has_old_environment(context: &HostContext<'_>) -> bool {
    let environment = &context.cluster.environment;
    let wanted = (!environment.variables.is_empty()).then(|| Content::new(environment.text().into_bytes()));
    let started = context.facts.files.get(STARTED_VARIABLES).map(|file| file.sum.as_str());
    may_restart(context) && started != wanted.as_ref().map(Content::sum)
}

/// The changed parameters of `host` that need a restart of PostgreSQL.
pub fn settings_awaiting_restart(
    blueprint: &Blueprint,
    host: &Host,
    all: &BTreeMap<String, Facts>,
) -> Result<Vec<String>, RenderError> {
    let Some(facts) = all.get(host.name.as_str()).filter(|_| host.has(Role::Postgres)) else {
        return Ok(Vec::new());
    };
    awaiting_restart(&HostContext { blueprint, cluster: &blueprint.cluster, host, facts, all })
}

/// Whether a member's lease timing differs from the inventory's.
pub fn changes_timing(blueprint: &Blueprint, facts: &Facts) -> bool {
    installed_config(facts).is_some_and(|config| config.timing() != blueprint.cluster.timing())
}

/// How the inventory's lease compares with a member's current one.
pub(crate) fn compare_lease(blueprint: &Blueprint, facts: &Facts) -> Ordering {
    installed_config(facts).map_or(Ordering::Equal, |config| blueprint.cluster.timing().ttl.cmp(&config.timing().ttl))
}
