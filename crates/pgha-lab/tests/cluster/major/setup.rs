//! The group's cluster, and the way to either version.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{BALANCER, DATABASES};
use pgha_lab::sql::Server;

use crate::behavior::{CREATE_DICTIONARY, SYNONYM, USE_DICTIONARY, write_synonyms};
use crate::site::{Site, feed};
use crate::sites::health::{await_result, wait};
use crate::sites::layout::query;
use crate::steps::run;

pub(super) const UPGRADE: &str = "upgrade lab.toml --major --yes";
pub(super) const OLD: u8 = 15;
pub(super) const NEW: u8 = 17;
/// pgbench's scale for 200 MB.
const SCALE: u32 = 13;
const DROP_LOGICAL_SLOTS: &str =
    "SELECT count(pg_drop_replication_slot(slot_name)::text) FROM pg_replication_slots WHERE slot_type = 'logical'";

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    site.lab.in_parallel(pgha_lab::Host::offer_previous_postgres)?;
    declare(site, OLD)?;
    site.extend(
        "[pooler]\nroles_trust_each_other = true\n[postgres]\ntablespaces = ['/srv/cold']\n[postgres.parameters]\nwal_level = 'logical'\n\
         shared_buffers = '128MB'\nmax_locks_per_transaction = 256\nshared_preload_libraries = 'pgaudit,pg_stat_statements,pg_cron'\n\
         'cron.database_name' = 'app'\n'cron.use_background_workers' = 'on'",
    )?;
    site.converge()?;
    on_primary(site, "psql --set=ON_ERROR_STOP=1", include_str!("shop.sql"))?;
    for name in DATABASES {
        write_synonyms(&site.lab.host(name)?, &format!("/usr/lib/postgresql/{OLD}/bin"))?;
    }
    on_primary(site, "psql --set=ON_ERROR_STOP=1 app", CREATE_DICTIONARY)?;
    resize(site, SCALE)
}

/// Names this version in the inventory.
pub(super) fn declare(site: &Site<'_>, version: u8) -> Result<()> {
    let packages = format!("['postgresql-{version}-pgaudit', 'postgresql-{version}-cron']");
    site.extend(&format!("[cluster]\npostgres = {version}\n[postgres]\npackages = {packages}"))
}

pub(super) fn resize(site: &Site<'_>, scale: u32) -> Result<String> {
    on_primary(site, &format!("pgbench --initialize --init-steps=dtGvp --scale={scale} app"), "")?;
    query(&superuser(site, BALANCER)?, "SELECT pg_size_pretty(pg_database_size('app'))")
}

/// Runs a command as `postgres`, and returns its output.
pub(super) fn on_primary(site: &Site<'_>, command: &str, input: &str) -> Result<String> {
    let said = feed(&site.lab.host(primary(site)?)?, &format!("cd /; runuser -u postgres -- {command}"), input)?;
    ensure!(said.code == Some(0), "`{command}`:\n{}", said.text);
    Ok(said.text)
}

pub(super) fn primary(site: &Site<'_>) -> Result<&'static str> {
    wait("a primary", || Ok(site.cluster()?.roles()?.primary()?))
}

pub(super) fn superuser(site: &Site<'_>, host: &str) -> Result<Server> {
    let server = site.cluster()?.balancer.at((site.lab.host(host)?.address(), 5432).into());
    Ok(Server { database: "app".to_owned(), ..server })
}

pub(super) fn version(site: &Site<'_>) -> Result<u8> {
    let server = superuser(site, BALANCER)?;
    Ok(wait("the version", || query(&server, "SELECT current_setting('server_version_num')::int / 10000"))?.parse()?)
}

/// Waits until this many standbys have caught up, one of them synchronous.
pub(super) fn await_standbys(site: &Site<'_>, count: usize) -> Result<()> {
    let streaming = "SELECT count(*) || ' ' || count(*) FILTER (WHERE sync_state = 'sync') FROM pg_stat_replication
        WHERE application_name LIKE 'db%' AND pg_current_wal_lsn() - replay_lsn < 1e6";
    await_result(&superuser(site, BALANCER)?, streaming, &format!("{count} 1"))
}

/// Leaves the cluster on the old version, and the new one in the inventory.
pub(super) fn begin_at_old(site: &Site<'_>) -> Result<()> {
    if version(site)? == NEW {
        declare(site, OLD)?;
        run(site, &format!("{UPGRADE} --back"))?;
        // The reserve standby brings back the slots that were dropped after the upgrade.
        let server = superuser(site, BALANCER)?;
        wait("the removal of old slots", || query(&server, DROP_LOGICAL_SLOTS))?;
        run(site, &format!("{UPGRADE} --finish"))?;
    }
    await_standbys(site, 2)?;
    declare(site, NEW)
}

/// The fixture is intact, for an ordinary role with its old password.
pub(super) fn check_contents(site: &Site<'_>) -> Result<()> {
    let server = superuser(site, BALANCER)?;
    await_result(&server, "SELECT convert_from(lo_get(4242), 'UTF8')", "a large object")?;
    await_result(&server, USE_DICTIONARY, SYNONYM)?;
    let reader = Server { user: "reader".to_owned(), password: "secret".to_owned(), ..server };
    let intact = "SELECT count(*) FROM customers WHERE notes = repeat(md5(id::text), id % 200);
        SELECT id FROM customers WHERE name LIKE '%' || md5('7') || '%'";
    await_result(&reader, intact, "5000\n7").context("the table in the tablespace")
}

/// Rolls out changed binaries too.
pub(crate) fn apply(site: &Site<'_>) -> Result<String> {
    declare(site, version(site)?)?;
    site.converge()?;
    run(site, "lab.toml --plan --check")?;
    run(site, "status lab.toml")?;
    Ok("a second run changes nothing".to_owned())
}

/// The members whose agents have logged `text` since this Unix time.
pub(super) fn who_logged(site: &Site<'_>, text: &str, since: u64) -> Result<Vec<&'static str>> {
    let mut members = Vec::new();
    for name in DATABASES {
        let log = site.lab.host(name)?.run(&format!("journalctl --unit=pgha-agent --since=@{since}"))?;
        members.extend(log.contains(text).then_some(name));
    }
    Ok(members)
}
