//! A restore under idle clients of the pooler.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::sql::Server;

use super::data::{LIMIT, now, value};
use super::installer::restore;
use super::repository::{await_backup_after_restore, take_backup};
use crate::pooler::setup::{READ_PORT, WRITE_PORT, libpq};
use crate::site::Site;

const VERIFIER: &str = "SELECT md5(rolpassword) FROM pg_authid WHERE rolname = 'app'";

pub(crate) fn idle_clients(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    let owner = cluster.application(&site.secrets())?;
    let servers = [WRITE_PORT, READ_PORT].map(|port| owner.at((owner.address.ip(), port).into()));
    let (verifier, then) = (value(cluster, VERIFIER)?, now(cluster)?);
    let clients = servers.iter().map(|server| idle_client(site, server)).collect::<Result<Vec<_>>>()?;

    restore(site, &["--time", &then])?.ended_with(0)?;
    cluster.await_complete(LIMIT)?;
    await_backup_after_restore(cluster)?;
    ensure!(value(cluster, VERIFIER)? == verifier, "an unchanged password has a new verifier");
    for (server, mut client) in servers.iter().zip(clients) {
        client.stdin.take().context("psql has no input")?.write_all(b"SELECT 2;\n")?;
        let output = client.wait_with_output()?;
        // The exit status of psql after a lost connection.
        ensure!(output.status.code() == Some(2), "the client of {server:?} was not disconnected: {output:?}");
        server.query("SELECT", LIMIT)?;
    }
    Ok("disconnected on both ports, and the next login works".to_owned())
}

fn idle_client(site: &Site<'_>, server: &Server) -> Result<Child> {
    let mut command = libpq(site, "psql", server);
    command.args(["-XAt", "--set=ON_ERROR_STOP=1"]);
    let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    client.stdin.as_mut().context("psql has no input")?.write_all(b"SELECT 1;\n")?;
    let mut answer = String::new();
    BufReader::new(client.stdout.as_mut().context("psql has no output")?).read_line(&mut answer)?;
    ensure!(answer == "1\n", "no answer from {server:?}");
    Ok(client)
}
