//! The size with which a pool starts: its process's even share of `max_connections`. The primary's agent raises it on demand.

use std::collections::BTreeMap;

use pgha_inventory::model::Cluster;
use pgha_inventory::{Pooler, Role};

use super::names::Instance;
use crate::host::facts::Facts;
use crate::roles::cluster_settings::defaults;

/// PostgreSQL's default.
const MAX_CONNECTIONS: u32 = 100;
/// The least that is left for direct connections, superusers and pgha itself.
const RESERVED: u32 = 10;
/// The connections of one PgBouncer process for its `auth_query`.
pub(super) const AUTH_CONNECTIONS: u32 = 2;

/// The server connections of one role in one database. Both ports count against one server, because the primary serves
/// readers if there is no standby.
pub(super) fn initial_pool_size(cluster: &Cluster, pooler: &Pooler, instance: Instance, max_connections: u32) -> u32 {
    // Those of both sites connect to the one primary.
    let balancers = u32::try_from(cluster.at_both_sites(Role::Haproxy).count()).unwrap_or(u32::MAX).max(1);
    let pooled = max_connections.saturating_sub(RESERVED.max(max_connections / 5));
    let per_pair = (pooled / balancers / u32::from(pooler.processes)).saturating_sub(2 * AUTH_CONNECTIONS);
    let share = match instance {
        Instance::Write => per_pair - per_pair / 3,
        Instance::Read => per_pair / 3,
    };
    let share = share.min(instance.database_limit(pooler).unwrap_or(u32::MAX));
    ((share - share.div_ceil(8)) / pooler.busy_roles).max(1)
}

/// The inventory's value, which takes precedence, or that of the cluster settings, which a new cluster has yet to store.
pub(super) fn max_connections(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> u32 {
    let initial = defaults::initial();
    let stored =
        all.values().find_map(|facts| facts.settings.as_ref()).map_or(&initial, |it| &it.settings().parameters);
    let value = cluster.parameters.iter().chain(stored).find(|(name, _)| name.eq_ignore_ascii_case("max_connections"));
    value.and_then(|(_, text)| text.trim().parse().ok()).unwrap_or(MAX_CONNECTIONS)
}
