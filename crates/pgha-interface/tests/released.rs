//! Lists that are derived from type definitions and from `pgha-core`. The others are tested in the crate that owns the code.

use pgha_core::diagnostics::finding::Finding;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::wire::rest::ViewRole;
use pgha_core::wire::{ClusterConfig, MemberRole, MemberState};
use pgha_interface::{Schema, check, json_keys, string_literals};
use serde_json::{Value, json};

const CORE: &str = "pgha-core/src";
const INSTALLER: &str = "pgha-install/src";

#[test]
fn released_reason_codes() {
    check("reason-codes", Reason::TABLE.iter().map(|row| row.0));
}

#[test]
fn released_finding_codes() {
    check("finding-codes", Finding::TABLE.iter().map(|row| row.0));
}

#[test]
fn released_inventory_keys() {
    check("inventory", Schema::input(&[INSTALLER, CORE]).keys("pgha-install/src/inventory/schema.rs", "Inventory"));
}

#[test]
fn released_agent_toml_keys() {
    check("agent-toml", Schema::input(&[CORE]).keys("pgha-core/src/config.rs", "Config"));
}

#[test]
fn released_secrets_toml_keys() {
    check("secrets-toml", Schema::input(&[CORE]).keys("pgha-core/src/config.rs", "Secrets"));
}

#[test]
fn released_pghactl_toml_keys() {
    check("pghactl-toml", Schema::input(&["pghactl/src"]).keys("pghactl/src/settings.rs", "Document"));
}

#[test]
fn released_installer_events() {
    let schema = Schema::output(&[INSTALLER, CORE]);
    let mut entries = schema.keys("pgha-install/src/output/json.rs", "Line");
    // The event carries the plan as a JSON value.
    let plan = schema.keys("pgha-install/src/engine/plan/cluster.rs", "Plan");
    entries.extend(plan.iter().map(|key| format!("{{event=planned}}.plan.{key}")));
    entries.extend(status_columns().iter().map(|key| format!("{{event=status}}.hosts[].{key}")));
    check("pgha-install-events", entries);
}

/// The keys that the roles' descriptors add to the status of a host.
fn status_columns() -> Vec<String> {
    let roles = std::fs::read_dir(format!("{}/../{INSTALLER}/roles", env!("CARGO_MANIFEST_DIR")));
    let descriptors = roles.into_iter().flatten().flatten().map(|role| role.path().join("descriptor.rs"));
    let source: String = descriptors.filter_map(|file| std::fs::read_to_string(file).ok()).collect();
    source.split("StatusColumn::").skip(1).filter_map(|rest| Some(rest.split('"').nth(1)?.to_owned())).collect()
}

/// The keys of each request's body, prefixed with the request.
fn bodies(schema: &Schema, types: &[(&str, &str)]) -> Vec<String> {
    let keys = |(request, name): &(&str, &str)| -> Vec<String> {
        schema.keys("pgha-core/src/wire/rest.rs", name).iter().map(|key| format!("{request} {key}")).collect()
    };
    types.iter().flat_map(keys).collect()
}

#[test]
fn released_rest_request_keys() {
    let types = [
        ("POST /switchover", "SwitchoverBody"),
        ("POST /failover", "SwitchoverBody"),
        ("POST /restart", "RestartBody"),
        ("POST /failsafe", "FailsafeBody"),
        ("POST /witness", "WitnessBody"),
        ("POST /pgha/pooler/reconnect", "ReconnectBody"),
        ("POST /pgha/restore", "RestoreBody"),
        ("POST /pgha/backup", "BackupBody"),
    ];
    check("rest-requests", bodies(&Schema::input(&[CORE]), &types));
}

#[test]
fn released_rest_response_keys() {
    let types = [
        ("GET /patroni", "PatroniStatus"),
        ("GET /cluster", "ClusterView"),
        ("GET /pgha", "PghaStatus"),
        ("GET /pgha/discarded", "DiscardedList"),
        ("GET /pgha/unanalyzed", "UnanalyzedList"),
        ("GET /pgha/unlogged", "Unlogged"),
        ("GET /pgha/backup", "BackupStatus"),
        ("GET /pgha/backups", "Backups"),
        ("GET /pgha/restore-test", "LastRestoreTest"),
        ("POST /pgha/source", "SourceReport"),
        ("GET /pgha/restore", "RestoreRecord"),
        ("POST /pgha/restore-point", "RestorePoint"),
    ];
    let mut entries = bodies(&Schema::output(&[CORE]), &types);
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
