//! `pgha-agent major aftercare`: what remains to do on the new primary while it serves. It can be repeated.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_core::upgrade::Concern;
use pgha_host::upgrade_state;

use super::concerns::collations::{self, Use};
use super::concerns::concern::{self, blocker, note};
use super::concerns::{extensions, sql};
use super::warnings;

/// Temporary functions instead of the extension leave nothing in the database, even after a kill.
const IS_SOUND: &str = "
CREATE FUNCTION pg_temp.bt_index_check(regclass, heapallindexed boolean) RETURNS void
    LANGUAGE c STRICT AS '$libdir/amcheck', 'bt_index_check';
CREATE FUNCTION pg_temp.is_sound(regclass) RETURNS boolean LANGUAGE plpgsql AS '
BEGIN
    PERFORM pg_temp.bt_index_check($1, true);
    RETURN true;
EXCEPTION WHEN index_corrupted OR data_corrupted THEN
    RETURN false;
END'";

/// The same statements as [`Use::refresh`], also for collations that no index uses.
const REFRESHES: &str = "
SELECT format('ALTER COLLATION %s REFRESH VERSION', oid::regcollation) AS name FROM pg_collation
 WHERE CASE WHEN oid >= 16384 THEN collversion <> pg_collation_actual_version(oid) END
UNION ALL
SELECT format('ALTER DATABASE %I REFRESH COLLATION VERSION', datname) FROM pg_database
 WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid)";

/// What a failed `REINDEX CONCURRENTLY` leaves. It may have truncated the name.
const LEFTOVERS: &str = "
SELECT leftover.indexrelid::regclass AS name
  FROM pg_index AS own JOIN pg_class AS own_class ON own_class.oid = own.indexrelid
       JOIN pg_index AS leftover USING (indrelid) JOIN pg_class AS class ON class.oid = leftover.indexrelid
 WHERE NOT leftover.indisvalid AND starts_with(own_class.relname, substring(class.relname FROM '^(.*)_cc(?:new|old)[0-9]*$'))
   AND NOT EXISTS (SELECT FROM pg_stat_progress_create_index WHERE datname = current_database() AND relid = own.indrelid)";

/// Neither `vacuumdb` nor autovacuum analyzes them. Each statement includes the partitions.
const PARTITIONED: &str = "
SELECT format('ANALYZE %s', oid::regclass) AS name FROM pg_class WHERE relkind = 'p' AND NOT relispartition AND relpersistence <> 't'";

/// Returns notes of what it has done, the warnings of the whole upgrade, and blockers for what is left to the operator.
pub(super) async fn run(config: &Config) -> anyhow::Result<Vec<Concern>> {
    let standby = sql::names(config, "postgres", "SELECT pg_is_in_recovery()::text AS name").await?;
    ensure!(standby == ["false"], "{} is a standby; run this on the primary", config.name);
    eprintln!("updating extensions");
    let data_dir = &config.postgres.data_dir;
    let mut concerns = extensions::update(config, |warning| warnings::add(data_dir, warning)).await?;
    concerns.extend(warnings::stored(data_dir)?);
    for database in sql::databases(config).await? {
        concerns.extend(repair_indexes(config, &database).await?);
    }
    // The warm-up has gathered coarse statistics, which `--analyze-in-stages` would start over with.
    eprintln!("analyzing all databases");
    let analyzed = sql::output(sql::client(config, "vacuumdb").args(["--all", "--analyze-only", "--quiet"])).await;
    concerns.extend(analyzed.err().map(|error| {
        let what = format!("ANALYZE failed on {}: {error:#}", config.name);
        blocker(what, "remove the cause, and run `vacuumdb --all --analyze-only`")
    }));
    for database in sql::databases(config).await? {
        for statement in sql::names(config, &database, PARTITIONED).await? {
            // A foreign partition may be unreachable, and the coarse statistics remain.
            if let Err(error) = sql::execute(config, &database, &statement).await {
                concerns.push(note(format!("`{statement}` failed in database \"{database}\": {error:#}")));
            }
        }
    }
    Ok(concern::sorted(concerns))
}

/// Afterwards it records the new version of each collation whose indexes are all sound.
async fn repair_indexes(config: &Config, database: &str) -> anyhow::Result<Vec<Concern>> {
    let mut suspects = collations::uses(config, database).await?;
    suspects.retain(Use::is_suspect);
    if let Some(state) = upgrade_state::read(&config.state_dir)? {
        let from = state.from.identity.version;
        suspects.extend(collations::text_search(config, database, from, config.postgres.version).await?);
        suspects.sort_by_key(|it| it.oid);
    }
    let (mut concerns, mut unverified) = (Vec::new(), BTreeSet::new());
    for uses in suspects.chunk_by(|a, b| a.oid == b.oid) {
        let used = &uses[0];
        match repair(config, used).await {
            Ok(done) => concerns.extend(done),
            Err(error) => {
                unverified.extend(uses.iter().map(|it| &it.refresh));
                let what = format!("{} may not match the collation {}: {error:#}", used.subject(), used.collation);
                concerns.push(blocker(what, format!("remove any duplicates, and run `REINDEX INDEX {}`", used.index)));
            }
        }
    }
    for refresh in sql::names(config, database, REFRESHES).await?.iter().filter(|it| !unverified.contains(it)) {
        let refreshed = sql::execute(config, database, refresh).await;
        refreshed.with_context(|| format!("`{refresh}` failed in database \"{database}\" on {}", config.name))?;
    }
    Ok(concerns)
}

async fn repair(config: &Config, used: &Use) -> anyhow::Result<Option<Concern>> {
    let Use { oid, index, database, collation, .. } = used;
    eprintln!("checking {}", used.subject());
    drop_leftovers(config, used).await?;
    let check = format!("{IS_SOUND}; SELECT pg_temp.is_sound({oid}::oid)");
    if used.btree && sql::execute(config, database, &check).await.context("cannot check it")?.trim() == "t" {
        return Ok(None);
    }
    eprintln!("rebuilding {}", used.subject());
    if let Err(error) = sql::execute(config, database, &format!("REINDEX INDEX CONCURRENTLY {index}")).await {
        drop_leftovers(config, used).await?;
        return Err(error.context("cannot rebuild it"));
    }
    Ok(Some(note(format!("{} is rebuilt for the collation {collation}", used.subject()))))
}

async fn drop_leftovers(config: &Config, Use { oid, database, .. }: &Use) -> anyhow::Result<()> {
    for name in sql::names(config, database, &format!("{LEFTOVERS} AND own.indexrelid = {oid}::oid")).await? {
        sql::execute(config, database, &format!("DROP INDEX CONCURRENTLY {name}")).await?;
    }
    Ok(())
}
