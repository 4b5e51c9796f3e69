//! The parameters of a member before and after a run, from its defaults, the cluster settings and the inventory.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::Postgres;
use pgha_core::postgres::parameters::start::libraries;
use pgha_core::postgres::parameters::{defaults, preload};
use pgha_inventory::model::{Cluster, Host};

use super::libraries::settings as for_libraries;
use crate::host::facts::Facts;

type Parameters = BTreeMap<String, String>;

/// The parameters of the cluster settings, by their names in lower case. Empty if no leader answers.
pub(super) fn stored(all: &BTreeMap<String, Facts>) -> Parameters {
    let config = all.values().find_map(|facts| facts.settings.as_ref());
    preload::layered(config.into_iter().flat_map(|config| &config.settings().parameters))
}

/// What the agent makes of the levels, by names in lower case.
pub(super) fn effective(postgres: &Postgres, stored: &Parameters) -> Parameters {
    preload::layered(postgres.defaults.iter().chain(stored).chain(&postgres.parameters))
}

/// What the agent will write on a member that has no data yet, apart from sizes and the parameters that it owns.
pub(crate) fn planned(cluster: &Cluster, host: &Host, stored: &Parameters) -> Parameters {
    let mut lowest: Parameters =
        defaults::of_agent().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    lowest.extend(for_libraries(cluster, &BTreeMap::new()));
    preload::layered(lowest.iter().chain(stored).chain(&host.parameters_over(&cluster.parameters)))
}

/// What a change of `agent.toml` does that its lines do not show. It has no values, because they may be secrets.
pub(super) fn side_effects(before: &Postgres, after: &Postgres, stored: &Parameters) -> BTreeSet<String> {
    let (old, new) = (effective(before, stored), effective(after, stored));
    let (named_before, named) = (preload::layered(&before.parameters), preload::layered(&after.parameters));
    let mut effects = BTreeSet::new();
    for name in preload::PARAMETERS {
        let [old, new] = [&old, &new].map(|it| it.get(name).map(|list| libraries(list)).unwrap_or_default());
        let unloaded = old.iter().filter(|library| !new.contains(library));
        effects.extend(unloaded.map(|library| format!("the library {} will be unloaded", library.escape_debug())));
    }
    let is_default = |name: &str, value: &str| defaults::stored().any(|default| default == (name, value));
    for (name, value) in stored.iter().filter(|(name, value)| !is_default(name, value)) {
        match (named_before.contains_key(name), named.get(name)) {
            _ if preload::PARAMETERS.contains(&name.as_str()) => {}
            (false, Some(own)) if own != value => {
                effects.insert(format!("the inventory will override the {name} that was set with pghactl"));
            }
            (true, None) => {
                effects.insert(format!(
                    "{name} will have the value of the cluster settings and not its default (see `pghactl config show`)"
                ));
            }
            _ => {}
        }
    }
    effects
}
