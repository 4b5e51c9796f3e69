//! Compares the inventory with the cluster settings, which are stored in ZooKeeper and not in files on the hosts.

use pgha_core::wire::{ClusterConfig, ClusterSettings};
use pgha_inventory::Synchronous;
use pgha_inventory::model::Cluster;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// A cluster setting that has to change.
#[derive(Debug, Clone, PartialEq, Serialize, schemars::JsonSchema)]
pub struct SettingChange {
    /// Its name in `pghactl config`.
    pub name: String,
    /// The current value; null if it is not set.
    pub before: Value,
    /// The new value; null removes the setting.
    pub after: Value,
    /// The change comes from a new default of pgha, and not from the inventory.
    pub former_default: bool,
}

/// The settings that differ from the inventory. Those that the inventory does not name are left to the operator.
pub fn changes(cluster: &Cluster, config: &ClusterConfig) -> Vec<SettingChange> {
    let mut wanted: Vec<(&'static str, Value)> = Vec::new();
    if let Some(synchronous) = cluster.synchronous {
        wanted.push((
            "synchronous_mode",
            match synchronous {
                Synchronous::Off => json!(false),
                Synchronous::On | Synchronous::Strict => json!(true),
                Synchronous::Quorum => json!("quorum"),
            },
        ));
        wanted.push(("synchronous_mode_strict", json!(synchronous == Synchronous::Strict)));
    }
    wanted.extend(cluster.synchronous_node_count.map(|count| ("synchronous_node_count", json!(count))));
    if let Some(failsafe) = cluster.failsafe {
        wanted.push(("failsafe_mode", json!(failsafe)));
    }
    // A patch merges, so the operator's other slots stay.
    let declared = ClusterConfig::from(ClusterSettings { slots: cluster.slots.clone(), ..config.settings().clone() });
    wanted.extend(declared.raw().get("slots").map(|slots| ("slots", slots.clone())));
    // Patroni accepts several spellings of a value, so the parsed settings are compared.
    let differs = |(name, after): &(&'static str, Value)| {
        let patch = Map::from_iter([((*name).to_owned(), after.clone())]);
        config.patched(&patch).settings() != config.settings()
    };
    let before = |name: &str| config.raw().get(name).cloned().unwrap_or_default();
    let differing = wanted.into_iter().filter(differs);
    differing
        .map(|(name, after)| SettingChange {
            name: name.to_owned(),
            before: before(name),
            after,
            former_default: false,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_slots_join_those_of_the_operator() {
        let text = "postgres.slots.cdc = { database = 'shop', plugin = 'pgoutput' }\n\
                    hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let cluster = pgha_inventory::parse("t", text).unwrap();
        let before = ClusterConfig::parse(br#"{"slots":{"other":{"type":"physical"}}}"#).unwrap();
        let after = before.patched(&changes(&cluster, &before).into_iter().map(|it| (it.name, it.after)).collect());
        assert_eq!((after.settings().slots.len(), after.settings().logical_slots().count()), (2, 1));
        assert!(changes(&cluster, &after).is_empty());
    }

    #[test]
    fn only_what_the_inventory_names_is_compared() {
        let config = ClusterConfig::parse(br#"{"synchronous_mode":"on","failsafe_mode":true,"ttl":30}"#).unwrap();
        let differing = |section: &str| {
            let hosts = "hosts = [{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }]";
            let cluster = pgha_inventory::parse("t", &format!("cluster = {{ {section} }}\n{hosts}")).unwrap();
            let changes = changes(&cluster, &config).into_iter();
            changes.map(|change| format!("{} {}>{}", change.name, change.before, change.after)).collect::<Vec<_>>()
        };
        assert_eq!(differing(""), [""; 0]);
        assert_eq!(differing("synchronous = \"on\", failsafe = true"), [""; 0]);
        assert_eq!(differing("synchronous_node_count = 2"), ["synchronous_node_count null>2"]);
        assert_eq!(differing("failsafe = false"), ["failsafe_mode true>false"]);
        assert_eq!(differing("synchronous = \"quorum\""), ["synchronous_mode \"on\">\"quorum\""]);
        assert_eq!(differing("synchronous = \"strict\""), ["synchronous_mode_strict null>true"]);
    }
}
