//! Divides `max_connections` among the balancers, their two pooled ports and the databases.

use std::collections::BTreeMap;

use super::names::Instance;
use crate::host::facts::Facts;
use crate::inventory::model::Cluster;
use crate::inventory::{Pooler, Role};
use crate::roles::cluster_settings::defaults;

/// PostgreSQL's default.
const MAX_CONNECTIONS: u32 = 100;
/// The least that is left for direct connections, superusers and pgha itself.
const RESERVED: u32 = 10;
/// The connections of one PgBouncer process for its `auth_query`.
pub(super) const AUTH_CONNECTIONS: u32 = 2;

/// The limits of server connections of one PgBouncer process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sizes {
    /// For one database, however many users share it.
    pub(super) per_database: u32,
    /// For one user in one database. PgBouncer takes only idle connections from a pool for another, so busy pools must not
    /// add up to the database's limit.
    pub(super) pool: u32,
    /// For one user, however many databases it uses.
    pub(super) per_user: u32,
}

impl Sizes {
    /// Both ports count against one server, because the primary serves readers if there is no standby.
    pub(super) fn of(cluster: &Cluster, pooler: &Pooler, instance: Instance, max_connections: u32) -> Self {
        let pooled = max_connections.saturating_sub(RESERVED.max(max_connections / 5));
        let per_balancer = (pooled / balancers(cluster)).saturating_sub(2 * AUTH_CONNECTIONS);
        let (share, chosen) = match instance {
            Instance::Write => (per_balancer - per_balancer / 3, pooler.pool_size),
            Instance::Read => (per_balancer / 3, pooler.read_pool_size),
        };
        let databases = count(cluster.databases.len());
        let per_database = chosen.unwrap_or(share / databases).max(1);
        let pool = ((per_database - per_database.div_ceil(8)) / pooler.busy_roles).max(1);
        Self { per_database, pool, per_user: share.max(per_database.saturating_mul(databases)) }
    }
}

/// The server connections that all poolers open if clients keep this many databases busy.
pub(super) fn demand(cluster: &Cluster, pooler: &Pooler, max_connections: u32, databases: usize) -> u32 {
    let of = |instance| {
        let size = Sizes::of(cluster, pooler, instance, max_connections).per_database;
        size.saturating_mul(count(databases)).saturating_add(AUTH_CONNECTIONS)
    };
    of(Instance::Write).saturating_add(of(Instance::Read)).saturating_mul(balancers(cluster))
}

/// The inventory's value, which takes precedence, or that of the cluster settings, which a new cluster has yet to store.
pub(super) fn max_connections(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> u32 {
    let initial = defaults::initial();
    let stored =
        all.values().find_map(|facts| facts.settings.as_ref()).map_or(&initial, |it| &it.settings().parameters);
    let value = cluster.parameters.iter().chain(stored).find(|(name, _)| name.eq_ignore_ascii_case("max_connections"));
    value.and_then(|(_, text)| text.trim().parse().ok()).unwrap_or(MAX_CONNECTIONS)
}

/// Those of both sites connect to the one primary.
fn balancers(cluster: &Cluster) -> u32 {
    count(cluster.at_both_sites(Role::Haproxy).count())
}

/// A count to divide by.
fn count(items: usize) -> u32 {
    u32::try_from(items).unwrap_or(u32::MAX).max(1)
}
