//! Derives the settings of the member's state machine, and the first `config` znode, from `agent.toml`.

use pgha_core::config::{Config, DataOrigin, Reloadable, WatchdogMode};
use pgha_core::decide::{Adoption, Settings};
use pgha_core::lease::timing::FREEZE_LIMIT;
use pgha_core::types::time::Millis;
use pgha_core::wire::{ClusterConfig, MemberTags, STRICT_BY_DEFAULT};

use crate::context::Context;
use crate::pooler::PoolerDrain;

/// Longer than replay usually stalls for a query or for its own apply delay.
const STALL_TIMEOUT: Millis = Millis::from_secs(300);

/// Few WAL records are longer: one with the maximum number of pages takes 256 KiB (`XLR_MAX_BLOCK_ID`), and the commit
/// of a transaction that drops a thousand tables hardly more.
const TORN: u64 = 1 << 20;

/// The settings of the decision rules.
pub(super) fn settings(config: &Config, current: &Reloadable) -> Settings {
    let tags = &current.tags;
    let announced = MemberTags::from(tags);
    Settings {
        me: config.name.clone(),
        timing: config.timing(),
        nofailover: announced.nofailover(),
        failover_priority: announced.failover_priority(),
        replicatefrom: tags.replicatefrom.clone(),
        nostream: tags.nostream,
        delayed: tags.is_delayed(),
        zone: announced.zone(),
        stall_timeout: STALL_TIMEOUT,
        freeze_limit: FREEZE_LIMIT,
        torn_tail_bytes: TORN,
        handover_lag_bytes: Settings::default_handover_lag_bytes(),
        drain_timeout: current.pooler.as_ref().map(PoolerDrain::longest),
        paired: current.is_paired(),
        adoption: Adoption {
            in_place: current.bootstrap.origin == DataOrigin::Existing,
            system_id: current.bootstrap.system_id(),
            keeps_data: current.keep_data,
            source_follows: current.site.as_ref().is_some_and(|site| site.follows),
        },
        watchdog_required: config.watchdog.mode == WatchdogMode::Required,
    }
}

/// The `config` znode of a new cluster. Times are there for `patronictl`; pgha's own come from `agent.toml`.
pub(super) fn first_settings(context: &Context) -> ClusterConfig {
    let current = context.reloadable.current();
    let bootstrap = &current.settings.bootstrap;
    let seconds = |millis: u64| millis.div_ceil(1000).max(1);
    let timing = context.config.timing();
    let mut value = serde_json::json!({
        "ttl": seconds(timing.ttl.0),
        "loop_wait": seconds(timing.heartbeat.0),
        "retry_timeout": seconds(timing.heartbeat.0),
        "maximum_lag_on_failover": bootstrap.maximum_lag_on_failover,
        "synchronous_mode": bootstrap.synchronous_mode,
        "synchronous_mode_strict": bootstrap.synchronous_mode_strict,
        "synchronous_node_count": bootstrap.synchronous_node_count,
        "failsafe_mode": bootstrap.failsafe_mode,
        "postgresql": { "parameters": bootstrap.parameters },
    });
    if bootstrap.strict_by_default {
        value[STRICT_BY_DEFAULT] = true.into();
    }
    if !bootstrap.slots.is_empty() {
        value["slots"] = bootstrap.slots.iter().map(|(name, kind)| (name.to_string(), kind.entry())).collect();
    }
    match value {
        serde_json::Value::Object(object) => ClusterConfig::new(object),
        _ => ClusterConfig::new(serde_json::Map::new()),
    }
}
