//! Reads the primary's catalog, for the runs that apply the inventory's roles and databases.

use std::collections::BTreeMap;

use super::gather::gather;
use super::hosts::Hosts;
use super::sources::query_sources;
use crate::engine::outcome::Outcome;
use crate::engine::plan::manages_sql_objects;
use crate::host::catalog;
use crate::host::facts::Facts;
use crate::host::sql::Psql;
use crate::output::event::Failure;
use crate::roles::omitted_libraries;

/// Adds it to the facts of the primary, unless that has just failed to answer: the run may be what repairs it.
pub(crate) async fn read_catalog(hosts: &Hosts<'_>, all: &mut BTreeMap<String, Facts>) -> Result<(), Outcome> {
    if add_catalog(hosts, all).await.is_err() {
        // A switchover may have stopped that primary since.
        *all = gather(hosts).await?;
        query_sources(hosts, all).await?;
        add_catalog(hosts, all).await.map_err(|failure| hosts.fail(failure))?;
    }
    Ok(())
}

/// One attempt.
pub(crate) async fn add_catalog(hosts: &Hosts<'_>, all: &mut BTreeMap<String, Facts>) -> Result<(), Failure> {
    let cluster = &hosts.blueprint.cluster;
    let has_omitted = !omitted_libraries(cluster, all).is_empty();
    for remote in hosts.remotes.iter().filter(|_| manages_sql_objects(cluster)) {
        if let Some(facts) = all.get_mut(&remote.name()).filter(|facts| facts.is_primary() && !facts.roles.is_empty()) {
            let psql = Psql::member(cluster);
            let mut catalog = Box::pin(catalog::read(remote, &psql, &cluster.databases)).await?;
            if has_omitted && catalog.databases.iter().all(|(name, it)| it.allows_connections || name == "template0") {
                let (step, sql) = ("read the extensions", "SELECT to_json(extname) FROM pg_extension;");
                let names: Vec<String> = psql.each_database().rows(remote, step, sql).await?;
                catalog.created_extensions = Some(names.into_iter().collect());
            }
            facts.catalog = Some(catalog);
        }
    }
    Ok(())
}
