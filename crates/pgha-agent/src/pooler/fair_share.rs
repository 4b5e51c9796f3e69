//! Shrinks the pools of a pooler while busy roles would otherwise take all connections of a database.
//!
//! The pooler gives a released connection to the next client of the same role, so another role could wait indefinitely. All
//! state is in the pooler: the next primary, or a reload, restores the configured size.

use pgha_core::config::Pooler;

use super::console::{Console, DatabaseStatus, PoolStatus, ReconnectError};

/// Adjusts `default_pool_size` to the demand in `pools`.
pub(crate) async fn share_connections(console: &mut Console, pools: &[PoolStatus]) -> Result<(), ReconnectError> {
    let databases = console.databases().await?;
    // The configuration of an earlier release lacks the entry.
    let Some(configured) = databases.iter().find(|it| it.name == Pooler::SIZE_ENTRY) else { return Ok(()) };
    let current = console.default_pool_size().await?;
    let (size, oversized) = plan(configured.pool_size, current, &databases, pools);
    if size != current {
        console.set_default_pool_size(size).await?;
        tracing::info!(address = console.address, size, configured = configured.pool_size, "resized a pooler's pools");
    }
    // A pool with waiting clients never closes its excess connections by itself.
    for name in oversized {
        console.reconnect(Some(name.as_str())).await?;
    }
    Ok(())
}

/// The next pool size, and the databases in which a role starves while another exceeds that size.
fn plan(configured: i64, current: i64, databases: &[DatabaseStatus], pools: &[PoolStatus]) -> (i64, Vec<String>) {
    let (mut size, mut oversized) = (configured.max(current), Vec::new());
    for database in databases.iter().filter(|it| it.limit > 0 && !it.is_alias && !it.has_session_pooling) {
        let pools: Vec<&PoolStatus> = pools.iter().filter(|pool| pool.database == database.name).collect();
        let demand = |each: i64| pools.iter().map(|pool| each.min(pool.busy + pool.waiting)).sum::<i64>();
        // As with the configured size, an eighth is left for the roles that are idle now.
        let fair = (1..=configured).rfind(|each| demand(*each) <= database.limit * 7 / 8).unwrap_or(1);
        let is_unfair = database.connections >= database.limit
            && pools.iter().any(|pool| pool.is_starved())
            && pools.iter().any(|pool| pool.busy > fair);
        if is_unfair {
            oversized.push(database.name.clone());
        }
        size = size.min(if is_unfair { fair } else { fair.max(current) });
    }
    (size, oversized)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For a database with a limit of 104, and roles with these numbers of busy connections and waiting clients.
    fn planned(current: i64, roles: &[(i64, i64)]) -> (i64, usize) {
        let pool = |&(busy, waiting): &(i64, i64)| PoolStatus { busy, waiting, ..PoolStatus::default() };
        let pools: Vec<PoolStatus> = roles.iter().map(pool).collect();
        let connections = pools.iter().map(|pool| pool.busy).sum::<i64>();
        let database = DatabaseStatus { limit: 104, connections, ..DatabaseStatus::default() };
        let (size, oversized) = plan(45, current, &[database], &pools);
        (size, oversized.len())
    }

    #[test]
    fn pools_shrink_only_for_a_starved_role_and_grow_as_the_demand_falls() {
        assert_eq!(planned(45, &[(45, 99), (45, 99), (14, 99)]), (45, 0));
        assert_eq!(planned(45, &[(0, 99), (0, 99), (0, 99)]), (45, 0), "all wait for a primary");
        assert_eq!(planned(45, &[(45, 99), (45, 99), (14, 99), (0, 1)]), (30, 1));
        assert_eq!(planned(30, &[(30, 99), (30, 99), (30, 99), (0, 0)]), (30, 0));
        assert_eq!(planned(30, &[(30, 99), (30, 99), (11, 0)]), (40, 0));
        assert_eq!(planned(30, &[]), (45, 0));
    }
}
