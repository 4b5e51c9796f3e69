//! Divides the free connections of PostgreSQL among the pools of all poolers, by their demand.
//!
//! A pooler has no limit for its total, and gives a released connection to the next client of the same role. Its only lever is
//! one size for all its pools. That is small in its configuration, and grows here as far as every pool could grow.

use pgha_core::config::Pooler;

use super::console::{DatabaseStatus, PoolStatus};

/// The size of a pool while PostgreSQL has no room.
const SMALLEST: i64 = 2;

/// The state of one pooler process.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The pool size of its configuration file.
    pub(super) configured: i64,
    pub(super) databases: Vec<DatabaseStatus>,
    pub(super) pools: Vec<PoolStatus>,
}

/// What one pooler process gets.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) size: i64,
    /// The databases in which a pool holds connections that others need, and would keep them for its waiting clients.
    pub(super) oversized: Vec<String>,
}

impl Usage {
    /// The connections that a pool would have without a limit of its size. Password lookups have a limit of their own.
    fn demand(&self, pool: &PoolStatus) -> i64 {
        let limit = self.databases.iter().find(|it| it.name == pool.database && it.limit > 0);
        let waiting = if pool.user.starts_with(Pooler::LOOKUP_ROLE) { 0 } else { pool.waiting };
        (pool.busy + waiting).min(limit.map_or(i64::MAX, |it| it.limit)).max(pool.held)
    }
}

/// One share for each of `poolers`. `direct` counts the connections of the primary that are not theirs.
pub(super) fn shares(max_connections: i64, direct: i64, poolers: &[Usage]) -> Vec<Share> {
    // For new direct clients and the superuser. A pool may use half of it until the larger ones have shrunk.
    let reserve = (max_connections / 8).max(10);
    let budget = max_connections - reserve - direct;
    let ceiling = budget + reserve / 2;
    let pools: Vec<(i64, i64)> =
        poolers.iter().flat_map(|it| it.pools.iter().map(move |pool| (pool.held, it.demand(pool)))).collect();
    let wanted = |size: i64| pools.iter().map(|(_, demand)| size.min(*demand)).sum::<i64>();
    let reached = |size: i64| pools.iter().map(|(held, demand)| size.min(*demand).max(*held)).sum::<i64>();
    // An eighth is left for the roles that are idle now.
    let fair = (SMALLEST..=budget * 7 / 8).rfind(|size| wanted(*size) <= budget).unwrap_or(SMALLEST);
    let possible = (SMALLEST..=fair).rfind(|size| reached(*size) <= ceiling).unwrap_or(SMALLEST);
    poolers.iter().map(|usage| share(usage, fair, possible)).collect()
}

/// `possible` is less than `fair` while some pools hold more than that.
fn share(usage: &Usage, fair: i64, possible: i64) -> Share {
    let peak = usage.pools.iter().map(|pool| usage.demand(pool)).max().unwrap_or(0);
    let (mut size, mut oversized) = (possible.min(usage.configured.max(peak + peak / 4)), Vec::new());
    for database in usage.databases.iter().filter(|it| !it.is_alias) {
        let pools: Vec<&PoolStatus> = usage.pools.iter().filter(|pool| pool.database == database.name).collect();
        let wanted = |each: i64| pools.iter().map(|pool| each.min(usage.demand(pool))).sum::<i64>();
        let fits = |each: &i64| database.limit == 0 || wanted(*each) <= database.limit * 7 / 8;
        let fair_here = (1..=fair).rfind(fits).unwrap_or(1);
        size = size.min(fair_here);
        let is_full = database.limit > 0 && database.connections >= database.limit;
        let is_needed = possible < fair || (is_full && pools.iter().any(|pool| pool.is_starved()));
        let has_excess = pools.iter().any(|pool| pool.held > fair_here && pool.waiting > 0);
        if is_needed && has_excess && !database.has_session_pooling {
            oversized.push(database.name.clone());
        }
    }
    Share { size, oversized }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pooler with one database, and roles with these numbers of busy connections and waiting clients.
    fn pooler(limit: i64, roles: &[(i64, i64)]) -> Usage {
        let pool = |&(busy, waiting): &(i64, i64)| PoolStatus { busy, held: busy, waiting, ..PoolStatus::default() };
        let connections = roles.iter().map(|(busy, _)| busy).sum();
        let databases = vec![DatabaseStatus { connections, limit, ..DatabaseStatus::default() }];
        Usage { configured: 14, databases, pools: roles.iter().map(pool).collect() }
    }

    /// The size of each pooler's pools, and whether it has to give connections back.
    fn shared(direct: i64, poolers: &[Usage]) -> Vec<(i64, bool)> {
        shares(200, direct, poolers).iter().map(|share| (share.size, !share.oversized.is_empty())).collect()
    }

    #[test]
    fn a_busy_application_gets_most_connections_beside_any_number_of_idle_poolers() {
        for idle in [0, 5, 39] {
            let mut poolers = vec![pooler(0, &[(14, 500), (0, 0)])];
            poolers.extend((0..idle).map(|_| pooler(0, &[(0, 0)])));
            let sizes = shared(3, &poolers);
            assert_eq!(sizes[0], (150, false));
            assert!(sizes[1..].iter().all(|it| *it == (14, false)), "{sizes:?}");
        }
    }

    #[test]
    fn a_second_application_gets_the_free_connections_and_then_its_half() {
        assert_eq!(shared(3, &[pooler(0, &[(150, 99), (0, 1)])]), [(150, false)]);
        assert_eq!(shared(3, &[pooler(0, &[(150, 99)]), pooler(0, &[(14, 99)])]), [(34, true), (34, false)]);
        assert_eq!(shared(3, &[pooler(0, &[(34, 215)]), pooler(0, &[(34, 79)])]), [(86, false), (86, false)]);
        assert_eq!(shared(4, &[pooler(0, &[(86, 99), (86, 99), (0, 1)])]), [(85, false)]);
    }

    #[test]
    fn the_pools_never_grow_into_the_last_connections() {
        for (direct, roles) in [(3, 1), (3, 7), (3, 40), (100, 1), (150, 3)] {
            let (size, _) = shared(direct, &[pooler(0, &vec![(0, 500); roles])])[0];
            assert!(direct + size * i64::try_from(roles).unwrap() <= 175, "{direct} direct, {roles} roles: {size}");
        }
        assert_eq!(shared(60, &[pooler(0, &[(150, 99)])]), [(SMALLEST, true)], "direct clients have arrived");
    }

    #[test]
    fn the_roles_of_a_limited_database_share_its_limit() {
        assert_eq!(shared(3, &[pooler(104, &[(45, 99)])]), [(91, false)]);
        assert_eq!(shared(3, &[pooler(104, &[(45, 99), (45, 99), (14, 99), (0, 1)])]), [(30, true)]);
        assert_eq!(shared(3, &[pooler(104, &[(0, 99), (0, 99), (0, 99)])]), [(30, false)]);
    }
}
