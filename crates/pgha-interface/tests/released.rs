//! Lists that are derived from `pgha-core`. The others are tested in the crate that owns the code.

use pgha_core::config::{Config, Secrets};
use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::wire::rest::{self, ViewRole};
use pgha_core::wire::{self, ClusterConfig, MemberRole, MemberState};
use pgha_interface::{check, input_keys, json_keys, output_keys, string_literals};
use serde_json::{Value, json};

#[test]
fn released_reason_codes() {
    check("reason-codes", Reason::TABLE.iter().map(|row| row.0));
}

#[test]
fn released_finding_codes() {
    check("finding-codes", Finding::TABLE.iter().map(|row| row.0));
}

#[test]
fn released_agent_toml_keys() {
    check("agent-toml", input_keys::<Config>());
}

#[test]
fn released_secrets_toml_keys() {
    check("secrets-toml", input_keys::<Secrets>());
}

/// The keys of each request's body, prefixed with the request.
fn bodies(types: &[(&str, Vec<String>)]) -> Vec<String> {
    types.iter().flat_map(|(request, keys)| keys.iter().map(move |key| format!("{request} {key}"))).collect()
}

#[test]
fn released_rest_request_keys() {
    let types = [
        ("POST /switchover", input_keys::<rest::SwitchoverBody>()),
        ("POST /failover", input_keys::<rest::SwitchoverBody>()),
        ("POST /restart", input_keys::<rest::RestartBody>()),
        ("POST /failsafe", input_keys::<rest::FailsafeBody>()),
        ("POST /witness", input_keys::<rest::WitnessBody>()),
        ("POST /pgha/pooler/reconnect", input_keys::<rest::ReconnectBody>()),
        ("POST /pgha/restore", input_keys::<wire::RestoreBody>()),
        ("POST /pgha/backup", input_keys::<rest::BackupBody>()),
    ];
    let mut entries = bodies(&types);
    let alias: rest::SwitchoverBody = serde_json::from_value(json!({"member": "db1"})).unwrap();
    entries.extend(
        alias.candidate.iter().flat_map(|_| ["POST /switchover member", "POST /failover member"]).map(String::from),
    );
    check("rest-requests", entries);
}

#[test]
fn released_rest_response_keys() {
    let types = [
        ("GET /patroni", output_keys::<rest::PatroniStatus>()),
        ("GET /cluster", output_keys::<rest::ClusterView>()),
        ("GET /pgha", output_keys::<rest::PghaStatus>()),
        ("GET /pgha/discarded", output_keys::<rest::DiscardedList>()),
        ("GET /pgha/unanalyzed", output_keys::<rest::UnanalyzedList>()),
        ("GET /pgha/activity", output_keys::<rest::Activity>()),
        ("GET /pgha/unlogged", output_keys::<rest::Unlogged>()),
        ("GET /pgha/backup", output_keys::<rest::BackupStatus>()),
        ("GET /pgha/backup-requests", output_keys::<rest::BackupRequests>()),
        ("GET /pgha/backups", output_keys::<rest::Backups>()),
        ("GET /pgha/restore-test", output_keys::<rest::LastRestoreTest>()),
        ("POST /pgha/source", output_keys::<rest::SourceReport>()),
        ("GET /pgha/restore", output_keys::<wire::RestoreRecord>()),
        ("POST /pgha/restore-point", output_keys::<rest::RestorePoint>()),
    ];
    let mut entries = bodies(&types);
    // These enums are converted to strings, so their values are not in the serde attributes.
    entries.extend(MemberState::KNOWN.iter().map(|state| format!("GET /patroni state={state}")));
    entries.extend(MemberRole::KNOWN.iter().map(|role| format!("GET /patroni role={role}")));
    let roles = string_literals("pgha-core/src/wire/rest").into_iter().map(ViewRole::from);
    let known = roles.filter(|role| !matches!(role, ViewRole::Other(_)));
    entries.extend(known.map(|role| format!("GET /cluster members[].role={}", role.as_str())));
    check("rest-responses", entries);
}

fn cluster_config(document: &Value) -> ClusterConfig {
    ClusterConfig::new(document.as_object().cloned().unwrap_or_default())
}

/// `accepted KEY`: the key is not rejected. `read KEY`: it is not reported as unused either.
#[test]
fn released_cluster_config_keys() {
    let mut entries = Vec::new();
    for key in string_literals("pgha-core/src/wire/cluster_config") {
        for value in [json!(1), json!(true), json!("text"), json!({}), json!([])] {
            let top = cluster_config(&json!({&key: value}));
            if top.refused().is_empty() {
                entries.push(format!("accepted {key}"));
                entries.extend(top.unused().is_empty().then(|| format!("read {key}")));
            }
            // This section accepts arbitrary keys, for Patroni's custom replica creation methods.
            let nested = cluster_config(&json!({"postgresql": {&key: value}}));
            if nested.refused().is_empty() && nested.unused().is_empty() {
                entries.push(format!("read postgresql.{key}"));
            }
        }
    }
    // Deeper keys and enumerated values are listed if they survive a round trip through the parsed settings.
    let nested = cluster_config(&json!({
        "synchronous_mode": "quorum",
        "slots": {"a": {"type": "logical", "database": "app", "plugin": "pgoutput"}, "b": {"type": "physical"}},
        "postgresql": {"basebackup": {"max-rate": "1M"}},
    }));
    let written = Value::Object(ClusterConfig::from(nested.settings().clone()).raw().clone());
    entries.extend(json_keys(&written["postgresql"]).iter().map(|key| format!("read postgresql.{key}")));
    for slot in ["a", "b"].map(|name| &written["slots"][name]) {
        entries.extend(json_keys(slot).iter().map(|key| format!("read slots.*.{key}")));
        entries.push(format!("read slots.*.type={}", slot["type"]));
    }
    entries.push(format!("read synchronous_mode={}", written["synchronous_mode"]));
    check("cluster-config", entries);
}
