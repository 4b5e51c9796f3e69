//! Translates Patroni's dynamic configuration and tags.

use pgha_core::config::Tags;
use pgha_core::postgres::parameters::value::parse_bool;
use serde_json::{Value, json};

use super::draft::{Kind, Notes, Section};
use super::hooks::BLOCKING;
use crate::source::model::Patroni;

pub(super) const SLOT_KEYS: [&str; 3] = ["slots", "permanent_slots", "permanent_replication_slots"];

/// Cluster settings that have no key in the inventory, with the default of both Patroni and pgha.
const SETTINGS: [(&str, &str); 8] = [
    ("master_start_timeout", "300"),
    ("master_stop_timeout", "0"),
    ("maximum_lag_on_failover", "1048576"),
    ("maximum_lag_on_syncnode", "-1"),
    ("member_slots_ttl", "1800"),
    ("primary_start_timeout", "300"),
    ("primary_stop_timeout", "0"),
    ("synchronous_node_count", "1"),
];

const HANDLED: [&str; 7] =
    ["synchronous_mode", "synchronous_mode_strict", "failsafe_mode", "pause", "ttl", "loop_wait", "retry_timeout"];

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Adds keys to `[cluster]`.
pub(super) fn settings(patroni: &Patroni, cluster: &mut Section, notes: &mut Notes) {
    let value = |key: &str| patroni.dynamic.get(key).map(text).unwrap_or_default();
    let is_on = |key: &str| parse_bool(&value(key)) == Some(true);
    let is_quorum = value("synchronous_mode").eq_ignore_ascii_case("quorum");
    let mode = match (is_quorum || is_on("synchronous_mode"), is_on("synchronous_mode_strict")) {
        (false, _) => "off",
        (true, true) => "strict",
        (true, false) if is_quorum => "quorum",
        (true, false) => "on",
    };
    cluster.set("synchronous", mode);
    if is_quorum && mode == "strict" {
        let remedy =
            "after the cutover, remove cluster.synchronous and run `pghactl config set synchronous_mode=quorum`";
        notes.add(Kind::Untranslated, "the inventory cannot combine quorum and strict mode; it has strict", remedy);
    } else if mode == "off" {
        let what = "replication stays asynchronous, unlike pgha's default: a failover can lose commits";
        notes.add(Kind::Difference, what, "remove cluster.synchronous");
    }
    cluster.set_some("failsafe", parse_bool(&value("failsafe_mode")));
    match patroni.watchdog.to_ascii_lowercase().as_str() {
        "require" | "required" => cluster.set("watchdog", "required"),
        "auto" | "automatic" => {}
        _ => cluster.set("watchdog", "off"),
    }
    let what = "failover is faster: Patroni's ttl, loop_wait and retry_timeout have no effect";
    notes.add(Kind::Difference, what, "see cluster.timing and cluster.failover_delay");

    let changed = SETTINGS.into_iter().filter(|&(key, default)| !value(key).is_empty() && value(key) != default);
    notes.list(
        Kind::Untranslated,
        "cluster settings without a key in the inventory",
        changed.map(|(key, _)| format!("{key}={}", value(key))),
        "set them with `pghactl config set` after the cutover",
    );
    let is_known =
        |key: &str| HANDLED.contains(&key) || SLOT_KEYS.contains(&key) || SETTINGS.iter().any(|it| it.0 == key);
    let features = patroni.features.iter().filter(|feature| BLOCKING.iter().all(|it| it.0 != *feature));
    let others = patroni.dynamic.keys().filter(|key| !is_known(key)).chain(features);
    let remedy = "replace what depends on them before the cutover (docs/guides/migration.md)";
    notes.list(Kind::Untranslated, "Patroni's settings", others, remedy);
}

/// The tags that differ from the defaults.
pub(super) fn set_tags(patroni: &Patroni) -> impl Iterator<Item = (&String, &Value)> {
    let flags = ["nofailover", "noloadbalance", "clonefrom", "nosync", "nostream"];
    patroni.tags.iter().filter(move |(name, value)| !(flags.contains(&name.as_str()) && value.as_bool() == Some(false)))
}

/// The tags of a member that stays on its host. `others` are the names of the other members.
pub(super) fn tags(patroni: &Patroni, others: &[&str], notes: &mut Notes) -> Option<toml::Table> {
    let (mut table, mut invalid) = (toml::Table::new(), Vec::new());
    for (name, value) in set_tags(patroni) {
        let is_valid = serde_json::from_value::<Tags>(json!({ name.as_str(): value })).is_ok_and(|tags| {
            tags.mistake().is_none() && tags.replicatefrom.as_ref().is_none_or(|it| others.contains(&it.as_str()))
        });
        // A zone is a key of every host, and changes the choice of synchronous standbys.
        match toml::Value::try_from(value).ok().filter(|_| is_valid && name != "zone") {
            Some(value) => _ = table.insert(name.clone(), value),
            None => invalid.push(name),
        }
    }
    notes.list(Kind::Untranslated, &format!("tags of {}", patroni.name), invalid, "see `tags` and `zone` in [[hosts]]");
    (!table.is_empty()).then_some(table)
}
