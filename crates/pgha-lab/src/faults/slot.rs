//! The permanent logical slot of the consumer that runs during the faults.

use super::limits::{CONVERGED, SOON};
use crate::{
    Result,
    cluster::{Cluster, Complete, DATABASES},
    sql::Server,
    wait::until,
    workload::guarantees::{self, Guarantees},
};

const SLOT: &str = "pgha_lab";
const PLUGIN: &str = "test_decoding";

/// Sets `wal_level` and declares the slot, unless that is done. All later trials on this cluster have a consumer.
pub fn declare_slot(cluster: &Cluster<'_>) -> Result<()> {
    let Complete { primary, sync, other } = cluster.await_complete(CONVERGED)?;
    if is_declared(cluster)? {
        return Ok(());
    }
    let host = cluster.host(&primary)?;
    host.run("pghactl config set postgresql.parameters.wal_level=logical")?;
    for name in [&other, &sync, &primary] {
        let pending = "select from pg_settings where name = 'wal_level' and (pending_restart or setting = 'logical')";
        await_row(cluster, name, "the new wal_level", pending)?;
        host.run(&format!("pghactl restart {name} --yes"))?;
        cluster.await_complete(CONVERGED)?;
    }
    let Server { database, .. } = guarantees::database(&cluster.balancer)?;
    let slot = serde_json::json!({ "type": "logical", "database": database, "plugin": PLUGIN });
    host.run(&format!("pghactl config set 'slots.{SLOT}={slot}'"))?;
    await_row(cluster, &cluster.await_complete(CONVERGED)?.primary, "the new slot", &usable())
}

/// The slot, if it is declared. An earlier fault may have lost it; it is then recreated as the manual describes.
pub(super) fn prepare(cluster: &Cluster<'_>) -> Result<Option<&'static str>> {
    if !is_declared(cluster)? {
        return Ok(None);
    }
    if !is_on_primary(cluster)? {
        let recreate = format!(
            "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = '{SLOT}'; \
             select pg_create_logical_replication_slot('{SLOT}', '{PLUGIN}')"
        );
        guarantees::database(&cluster.balancer)?.query(&recreate, SOON)?;
    }
    Ok(Some(SLOT))
}

/// Waits until the consumer streams and every standby has the slot. A rewound one restarts to copy it, which must not
/// coincide with the fault.
pub(super) fn await_copies(cluster: &Cluster<'_>, clients: &Guarantees) -> Result<()> {
    clients.await_consumer(SOON)?;
    DATABASES.into_iter().try_for_each(|name| await_row(cluster, name, "the copy of the slot", &usable()))
}

/// A member that is promoted before it has copied the slot lacks it.
pub(super) fn is_on_primary(cluster: &Cluster<'_>) -> Result<bool> {
    Ok(!cluster.write(&usable())?.is_empty())
}

fn is_declared(cluster: &Cluster<'_>) -> Result<bool> {
    Ok(cluster.host(DATABASES[0])?.run("pghactl config show")?.contains(SLOT))
}

fn usable() -> String {
    format!(
        "select from pg_replication_slots where slot_name = '{SLOT}' and confirmed_flush_lsn is not null \
         and not temporary and wal_status <> 'lost'"
    )
}

fn await_row(cluster: &Cluster<'_>, member: &str, what: &str, query: &str) -> Result<()> {
    until(&format!("{what} on {member}"), CONVERGED, || {
        Ok(match cluster.ask(member, query) {
            Ok(rows) if rows.is_empty() => Err(format!("no row for `{query}`")),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        })
    })
}
