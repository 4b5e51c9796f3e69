//! Translates Patroni's dynamic configuration and tags, and names the keys that have no translation.

use std::collections::BTreeSet;

use pgha_commands::adopt::survey::Patroni;
use pgha_core::config::Tags;
use pgha_core::postgres::parameters::value::parse_bool;
use serde_json::{Value, json};

use super::draft::{Kind, Notes, Section};

pub(super) const SLOT_KEYS: [&str; 3] = ["slots", "permanent_slots", "permanent_replication_slots"];

/// Cluster settings that have no key in the inventory, with the default of both Patroni and pgha.
const SETTINGS: [(&str, &str); 7] = [
    ("master_start_timeout", "300"),
    ("master_stop_timeout", "0"),
    ("maximum_lag_on_failover", "1048576"),
    ("maximum_lag_on_syncnode", "-1"),
    ("member_slots_ttl", "1800"),
    ("primary_start_timeout", "300"),
    ("primary_stop_timeout", "0"),
];

/// The keys that are translated, that time what pgha times differently, or that ask for what it always does.
const HANDLED: &str = "synchronous_mode synchronous_mode_strict synchronous_node_count failsafe_mode pause \
    ttl loop_wait retry_timeout primary_race_backoff manage_synchronized_standby_slots";

/// The keys that are translated, as such or from the server's files, or that configure what pgha replaces: the DCS, the REST API's
/// address and credentials, the bootstrap and Patroni's own process.
const COVERED: &str = "name scope namespace tags bootstrap log ctl thread_pool_size thread_stack_size watchdog.mode \
    consul etcd etcd3 exhibitor kubernetes raft zookeeper \
    restapi.auth restapi.authentication restapi.cafile restapi.certfile restapi.connect_address restapi.keyfile \
    restapi.keyfile_password restapi.listen restapi.thread_pool_size restapi.verify_client \
    postgresql.authentication postgresql.bin_dir postgresql.callbacks postgresql.config_dir postgresql.connect_address \
    postgresql.custom_conf postgresql.data_dir postgresql.listen postgresql.parameters postgresql.pg_hba postgresql.pg_ident \
    postgresql.pgpass postgresql.use_pg_rewind postgresql.use_slots postgresql.use_unix_socket postgresql.use_unix_socket_repl";

/// The keys that make Patroni wait for a script, with what to do instead.
const BLOCKING: [(&str, &str); 2] = [
    (
        "postgresql.pre_promote",
        "the lease and the watchdog fence the former primary; move other work to hooks.on_role_change",
    ),
    ("postgresql.before_stop", "[pooler] drains clients before a stop; move other work to hooks.on_stop"),
];

const REPLACE: &str = "replace what depends on them before the cutover (docs/guides/migration.md)";

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Adds keys to `[cluster]`.
pub(super) fn settings(patroni: &Patroni, cluster: &mut Section, notes: &mut Notes) {
    let value = |key: &str| patroni.dynamic.get(key).map(text).unwrap_or_default();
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
    let is_known = |key: &str| {
        HANDLED.split_whitespace().any(|it| it == key)
            || SLOT_KEYS.contains(&key)
            || SETTINGS.iter().any(|it| it.0 == key)
    };
    notes.list(
        Kind::Untranslated,
        "Patroni's cluster settings",
        patroni.dynamic.keys().filter(|key| !is_known(key)),
        REPLACE,
    );
}

/// Names each key of any member that is neither translated nor replaced, so also those of a later Patroni.
pub(super) fn note_keys<'a>(members: impl Iterator<Item = &'a Patroni>, notes: &mut Notes) {
    let mut keys: BTreeSet<&str> = members.flat_map(|it| &it.keys).map(String::as_str).collect();
    keys.retain(|key| !COVERED.split_whitespace().any(|covered| covered == *key));
    for (key, remedy) in BLOCKING {
        if keys.remove(key) {
            notes.add(Kind::Untranslated, format!("{key}: pgha never waits for a script"), remedy);
        }
    }
    if keys.remove("site") {
        let remedy = "give each host its site as `zone`; commits then wait for a standby in another zone";
        notes.add(Kind::Untranslated, "Patroni's sites", remedy);
    }
    let is_for_role = |key: &&str| {
        let list = key.strip_prefix("postgresql.").and_then(|key| key.split('.').next()).unwrap_or_default();
        ["_primary", "_replica", "_standby_leader"].iter().any(|role| list.ends_with(role))
    };
    let (for_role, others): (Vec<&str>, Vec<&str>) = keys.into_iter().partition(is_for_role);
    let remedy = "all members get the primary's current rules and parameters; add what standbys need, and remove what they must not have";
    notes.list(Kind::Untranslated, "settings for one role", for_role, remedy);
    notes.list(Kind::Untranslated, "Patroni's settings", others, REPLACE);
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
