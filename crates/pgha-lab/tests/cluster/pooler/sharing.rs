//! Applications share the pooler without harming each other.

use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    cluster::BALANCER,
    faults::CONVERGED,
    sql::{Rows, Server},
    wait::until,
    workload::load,
};

use super::clients::{Process, pgbench, without_errors};
use super::setup::{BILLING, MAIL, READ_PORT, STATEMENT, WIKI, WRITE_PORT, application, converge, libpq, login};
use super::switchover::switch;
use crate::site::Site;

/// More clients than the initial pool size with one balancer and `max_connections = 100`, which is 22.
const POOL: usize = 30;

pub(crate) fn session_state(site: &Site<'_>) -> Result<String> {
    let server = application(site, WRITE_PORT)?;
    server.query("CREATE TABLE notes (a int)", STATEMENT)?;
    // Each statement would fail the next client.
    let script = "INSERT INTO notes VALUES (1); CREATE TEMP TABLE scratch (); PREPARE one AS SELECT 1; \
                  DECLARE held CURSOR WITH HOLD FOR SELECT 1; SET search_path = nowhere; \
                  SET default_transaction_read_only = on";
    for _ in 0..5 {
        server.query(script, STATEMENT)?;
    }
    for change in ["ALTER TABLE notes ADD b int", "DROP TABLE notes"] {
        run_pgbench(site, &server, "SELECT * FROM notes;\n", &["--protocol=prepared"])?;
        server.query(change, STATEMENT)?;
    }
    Ok("no setting, temporary table, cursor or cached plan is inherited".to_owned())
}

/// Two roles fill their pools, and a third is served. Their backends end with their clients.
pub(crate) fn busy_roles(site: &Site<'_>) -> Result<String> {
    let (shop, clients) = (application(site, WRITE_PORT)?, format!("--client={POOL}"));
    let sleep = "SELECT pg_sleep(80);\n";
    let busy = [
        pgbench(site, "busy-shop", &shop, sleep, &[clients.as_str()])?,
        pgbench(site, "busy-billing", &login(site, BILLING)?, sleep, &[clients.as_str()])?,
    ];
    await_backends(site, "wait_event = 'PgSleep'", 2 * POOL)?;
    login(site, (MAIL.0, &shop.database))?.query("SELECT", STATEMENT)?;
    drop(busy);
    await_backends(site, "wait_event = 'PgSleep'", 0)?;
    Ok(format!("served beside {} busy backends, which ended with their clients", 2 * POOL))
}

pub(crate) fn connection_limit(site: &Site<'_>) -> Result<String> {
    let (cluster, server) = (site.cluster()?, login(site, ("limited", MAIL.1))?);
    cluster.write(&format!("CREATE ROLE limited LOGIN PASSWORD '{}' CONNECTION LIMIT 3", server.password))?;
    let begun = Instant::now();
    run_pgbench(site, &server, "SELECT pg_sleep(0.1);\n", &["--client=12"])?;
    let count =
        "journalctl --sync; journalctl --unit=pgha-pgbouncer@write | grep --count 'too many connections for role'";
    let refused: u64 = site.lab.host(BALANCER)?.run(count)?.trim().parse()?;
    let seconds = begun.elapsed().as_secs() + 1;
    ensure!(refused <= 4 * seconds, "{refused} refused logins in {seconds} s");
    Ok(format!("{refused} refused logins in {seconds} s"))
}

pub(crate) fn reconnect(site: &Site<'_>) -> Result<String> {
    let server = login(site, MAIL)?;
    server.query("SELECT", STATEMENT)?;
    site.cluster()?.write("ALTER ROLE mail SET work_mem = '7MB'")?;
    until("the role's new setting", STATEMENT, || {
        let shown = server.query("SHOW work_mem", STATEMENT).ok().and_then(|rows| value(&rows).ok());
        Ok(if shown.as_deref() == Some("7MB") { Ok(()) } else { Err(format!("{shown:?}")) })
    })?;
    pghactl(site, "pooler reconnect mail")?;
    await_backends(site, "datname = 'mail' AND client_addr IS NOT NULL", 0)?;
    Ok("a role's new setting applies by itself; the command closes the server connections".to_owned())
}

/// A session keeps its state, and does not hold up a switchover.
pub(crate) fn session_pooling(site: &Site<'_>) -> Result<String> {
    let mut psql = libpq(site, "psql", &login(site, WIKI)?);
    let mut session = Process::spawn("the session", psql.args(["-X", "--set=ON_ERROR_STOP=1"]))?;
    session.send("CREATE TEMP TABLE kept ();\nTABLE kept;\nSET application_name = kept;\n")?;
    await_backends(site, "application_name = 'kept'", 1)?;
    let note = without_errors(site, || switch(&site.cluster()?, "--yes"))?;
    session.send("SELECT;\n")?;
    ensure!(session.finish().is_err(), "the session continues without its state");
    Ok(format!("other clients: {note}"))
}

/// If the password lookup breaks, that is reported, and the installer repairs it.
pub(crate) fn lookup(site: &Site<'_>) -> Result<String> {
    let (cluster, server) = (site.cluster()?, application(site, WRITE_PORT)?);
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let await_finding = |is_expected: bool| {
        until("a change of the finding pooler_logins_fail", 2 * STATEMENT, || {
            let why = primary.exec("pghactl why --format=json")?.stdout;
            Ok(if why.contains("pooler_logins_fail") == is_expected { Ok(()) } else { Err(why) })
        })
    };
    cluster.write("DROP FUNCTION pg_pgha.pooler_lookup")?;
    let (found, status) = (await_finding(true), site.status()?);
    converge(site)?;
    found?;
    ensure!(status.code != Some(0) && status.text.contains("pooler_logins_fail"), "{}", status.text);
    await_finding(false)?;
    server.query("SELECT", STATEMENT)?;
    Ok("a missing function is reported and repaired".to_owned())
}

/// With `lost_standby_timeout`, readers are served again long before the sessions on the direct port end.
pub(crate) fn lost_standby(site: &Site<'_>) -> Result<String> {
    let (cluster, server) = (site.cluster()?, application(site, READ_PORT)?);
    let members = cluster.await_complete(CONVERGED)?;
    let standbys = [cluster.host(&members.sync)?, cluster.host(&members.other)?];
    pghactl(site, "pooler reconnect")?;
    let address = value(&server.query("SELECT host(inet_server_addr())", STATEMENT)?)?;
    let standby = standbys.iter().find(|host| host.address().to_string() == address).context("not on a standby")?;
    standby.power_off()?;
    // The lookup and the statement can each meet one lost connection.
    let served = until("a read", STATEMENT, || Ok(server.query("SELECT", STATEMENT).map_err(|it| it.to_string())));
    standby.power_on()?;
    cluster.await_complete(CONVERGED)?;
    served?;
    Ok("readers move to another member".to_owned())
}

/// Runs ten transactions on each client.
fn run_pgbench(site: &Site<'_>, server: &Server, script: &str, options: &[&str]) -> Result<()> {
    let mut command = libpq(site, load::PROGRAM, server);
    let mut process = Process::spawn("pgbench", command.args(["--no-vacuum", "--file=-"]).args(options))?;
    process.send(script)?;
    process.finish().map(drop)
}

pub(super) fn await_backends(site: &Site<'_>, condition: &str, expected: usize) -> Result<()> {
    let cluster = site.cluster()?;
    Ok(until(&format!("{expected} backends with {condition}"), STATEMENT, || {
        let count = cluster.write(&format!("SELECT FROM pg_stat_activity WHERE {condition}"))?.len();
        Ok(if count == expected { Ok(()) } else { Err(count.to_string()) })
    })?)
}

fn pghactl(site: &Site<'_>, arguments: &str) -> Result<()> {
    let cluster = site.cluster()?;
    cluster.host(&cluster.await_complete(CONVERGED)?.other)?.run(&format!("pghactl {arguments}"))?;
    Ok(())
}

fn value(rows: &Rows) -> Result<String> {
    rows.first().and_then(|row| row.first()?.clone()).context("the query has returned no value")
}
