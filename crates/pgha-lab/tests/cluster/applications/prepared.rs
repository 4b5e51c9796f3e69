//! Prepared transactions survive a switchover and a failover.

use anyhow::{Result, ensure};
use pgha_lab::faults::{self, CONVERGED};

use super::{
    cdc,
    client::{Client, WRITE},
    switchover::{await_slots, switch},
};
use crate::site::Site;

pub(crate) fn survive(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let prepare = |id: u8| {
        client.sql(WRITE, &format!("BEGIN; INSERT INTO transfers VALUES ({id}); PREPARE TRANSACTION 'transfer {id}'"))
    };
    let finish = |statements: &str, expected: &str| {
        let rows = client.sql(WRITE, &format!("{statements}; SELECT array_agg(id ORDER BY id) FROM transfers"))?;
        ensure!(rows == expected, "after {statements}, the table has {rows} instead of {expected}");
        Ok(())
    };
    client.sql(WRITE, "CREATE TABLE transfers (id int PRIMARY KEY)")?;
    (1..=3).try_for_each(|id| prepare(id).map(drop))?;
    let primary = cluster.host(&switch(&cluster)?.primary)?;
    finish("COMMIT PREPARED 'transfer 1'", "{1}")?;

    prepare(4)?;
    primary.power_off()?;
    cluster.await_successor(primary.name(), CONVERGED)?;
    client.await_result(WRITE, "SELECT count(*) FROM pg_prepared_xacts", "3")?;
    finish("COMMIT PREPARED 'transfer 2'; ROLLBACK PREPARED 'transfer 3'; COMMIT PREPARED 'transfer 4'", "{1,2,4}")?;
    // A recloned member can copy the logical slot only after a consumer has moved it past the start of the clone.
    let _consumer = cdc::consume(&client)?;
    primary.power_on()?;
    await_slots(&cluster, 1)?;
    Ok("finished after a switchover, and after a power loss".to_owned())
}

/// Leftover transactions would block the creation of logical slots.
pub(crate) fn roll_back(site: &Site<'_>) -> Result<()> {
    faults::repair(&site.cluster()?)?;
    Client::of(site)?.sql(WRITE, "SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts \\gexec").map(drop)
}
