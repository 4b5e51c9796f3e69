//! Who can log in through the pooler.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::{sql::Server, wait::until};

use super::setup::{READ_PORT, STATEMENT, WRITE_PORT, application, converge, libpq};
use crate::site::Site;

pub(crate) fn logins(site: &Site<'_>) -> Result<String> {
    let (cluster, server) = (site.cluster()?, application(site, WRITE_PORT)?);
    cluster.write(
        "CREATE ROLE fresh LOGIN PASSWORD 'new'; CREATE ROLE expired LOGIN PASSWORD 'new' VALID UNTIL '2001-01-01'",
    )?;
    let fresh = Server { user: "fresh".to_owned(), password: "new".to_owned(), ..server.clone() };
    for template in ["template0", "template1"] {
        cluster.write(&format!("CREATE DATABASE from_{template} TEMPLATE {template}"))?;
        Server { database: format!("from_{template}"), ..fresh.clone() }.query("SELECT", STATEMENT)?;
    }
    let refused = [
        Server { password: "wrong".to_owned(), ..fresh.clone() },
        Server { user: "expired".to_owned(), ..fresh.clone() },
        cluster.balancer.at(server.address),
        Server { database: "pgbouncer".to_owned(), ..fresh },
    ];
    for login in refused {
        ensure!(login.query("SHOW server_version", STATEMENT).is_err(), "{login:?} can log in");
    }
    let plaintext =
        libpq(site, "psql", &server).env("PGSSLMODE", "disable").args(["-X", "--command=SELECT"]).output()?;
    ensure!(!plaintext.status.success(), "a client can log in without TLS");

    let session = "SELECT ssl, pg_is_in_recovery() FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    for (port, in_recovery) in [(WRITE_PORT, "f"), (READ_PORT, "t")] {
        let rows = application(site, port)?.query(session, STATEMENT)?;
        ensure!(rows == [["t", in_recovery].map(|value| Some(value.to_owned()))], "on port {port}: {rows:?}");
    }
    Ok("a new role in new databases; no superuser, expired role or plaintext".to_owned())
}

/// PostgreSQL sees only the balancer's address, so PgBouncer must enforce the rules for the client's.
pub(crate) fn client_rules(site: &Site<'_>) -> Result<String> {
    let original = fs::read(site.inventory())?;
    for rule in ["hba = ['host shop shop 10.77.0.1/32 reject']", "clients = ['10.77.0.8/29']"] {
        site.extend(&format!("[postgres]\n{rule}"))?;
        let refused = converge(site).and_then(|()| await_logins(site, false));
        fs::write(site.inventory(), &original)?;
        if refused.is_err() {
            converge(site)?;
        }
        refused?;
    }
    converge(site)?;
    await_logins(site, true)?;
    Ok("`hba` and `clients` hold on both ports".to_owned())
}

fn await_logins(site: &Site<'_>, succeed: bool) -> Result<()> {
    for port in [WRITE_PORT, READ_PORT] {
        let server = application(site, port)?;
        until(&format!("the new rules on port {port}"), STATEMENT, || {
            let login = server.query("SELECT", STATEMENT);
            Ok(if login.is_ok() == succeed { Ok(()) } else { Err(format!("{login:?}")) })
        })?;
    }
    Ok(())
}
