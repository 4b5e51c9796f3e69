//! The logical slot of a source under Debian's units. On PostgreSQL 17 and later it is a failover slot with the flag `synced`.

use anyhow::{Result, ensure};
use pgha_lab::release;

use super::case::Scene;
use super::health::{SLOT, same};
use crate::sites::health::{await_result, wait};

const SYNCHRONIZE: &str = "ALTER SYSTEM SET hot_standby_feedback = on; ALTER SYSTEM SET sync_replication_slots = on;
    SELECT pg_reload_conf()";
/// A standby keeps its copy only once the slot has passed the WAL and the catalog rows that it lacks.
const ADVANCE: &str = r"\connect shop
    SELECT pg_log_standby_snapshot(); SELECT pg_replication_slot_advance('cdc', pg_current_wal_flush_lsn())";
/// The first segment, because a standby may derive a `restart_lsn` of its own.
const RETAINED: &str =
    "SELECT div(restart_lsn - '0/0', 16777216), catalog_xmin FROM pg_replication_slots WHERE slot_name = 'cdc'";
/// A second server on the source's only host.
const START_STANDBY: &str = "set -e; cd /tmp; cat > standby.sh <<'END'
    pg_basebackup --dbname=dbname=postgres --pgdata=standby --tablespace-mapping=/srv/cold=/tmp/cold --write-recovery-conf \
        --create-slot --slot=standby --checkpoint=fast --no-sync
    echo 'port = 5433\nmax_connections = 120\nwal_level = logical' > standby/postgresql.conf
    echo 'local all all peer' > standby/pg_hba.conf
    /usr/lib/postgresql/15/bin/pg_ctl --pgdata=standby --log=standby.log start\nEND
    runuser -u postgres -- sh -e standby.sh";
/// Leaves the primary with the slot that the standby would have after a promotion.
const TAKE_COPY: &str = "set -e; cd /tmp; slots=/var/lib/postgresql/15/main/pg_replslot
    runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_ctl --pgdata=standby stop
    systemctl stop postgresql@15-main
    cp --archive standby/pg_replslot/cdc $slots; rm -r $slots/standby standby standby.* cold
    systemctl start postgresql@15-main";

pub(super) fn create(scene: &Scene<'_>) -> Result<()> {
    let (release, primary) = (release::current(), scene.case.sources[0]);
    let create = |options: &str| {
        let call = format!("pg_create_logical_replication_slot('cdc', 'test_decoding'{options})");
        scene.sql(primary, &format!("\\connect shop\nSELECT {call}")).map(drop)
    };
    if release.postgres() < 17 {
        return create("");
    }
    create(", failover => true")?;
    for host in scene.case.sources {
        scene.sql(host, SYNCHRONIZE)?;
    }
    if let Some(standby) = scene.case.sources.get(1) {
        return await_synced(scene, standby, 5432);
    }
    scene.host(primary)?.run(&release.adapt(START_STANDBY))?;
    await_synced(scene, primary, 5433)?;
    // The primary keeps WAL only for its own slot.
    wait("the copy to catch up", || {
        same(&scene.sql(primary, RETAINED)?, &scene.sql(primary, &format!("\\connect - - - 5433\n{RETAINED}"))?)
    })?;
    scene.host(primary)?.run(&release.adapt(TAKE_COPY))?;
    await_synced(scene, primary, 5432)
}

fn await_synced(scene: &Scene<'_>, host: &str, port: u16) -> Result<()> {
    wait(&format!("a synchronized slot on {host}:{port}"), || {
        scene.sql(scene.case.sources[0], ADVANCE)?;
        let count = scene.sql(host, &format!("\\connect - - - {port}\n{SLOT} AND synced AND NOT temporary"))?;
        ensure!(count == "1", "there is none");
        Ok(())
    })
}

/// Waits until no server's slot retains the WAL that the primary has written so far. The consumer must be running.
pub(super) fn await_advanced(scene: &Scene<'_>, primary: &str) -> Result<()> {
    let is_behind =
        format!("{SLOT} AND confirmed_flush_lsn < '{}'", scene.sql(primary, "SELECT pg_current_wal_lsn()")?);
    scene.case.servers().iter().try_for_each(|host| await_result(&scene.direct(host)?, &is_behind, "0"))
}
