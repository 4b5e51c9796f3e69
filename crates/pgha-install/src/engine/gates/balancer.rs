//! Gates on HAProxy: it routes a client to the right server, and serves its statistics page.

use std::time::Duration;

use jiff::Timestamp;
use pgha_inventory::model::{Cluster, Host};
use pgha_ssh::{Output, quote};

use crate::credentials::secrets::Secrets;
use crate::host::poll::{Schedule, Verdict, poll};
use crate::host::remote::Remote;
use crate::host::shell::Shell;
use crate::host::sql::Login;
use crate::output::event::Failure;
use crate::roles::haproxy::names::CA_FILE;
use crate::roles::postgres::hba;

/// HAProxy's health checks may be a second behind the members.
const ROUTING: Schedule = Schedule::attempts(10, Duration::from_millis(500));

/// Why a test login did not reach the expected server.
#[derive(Debug, PartialEq, Eq)]
enum Miss {
    /// The role has `NOLOGIN`, or it or the database has reached its connection limit.
    LoginDisabled,
    Error(String),
}

/// Connects from this member through a balancer, as an application would, and checks whether it reaches a standby.
/// Returns false if no login is possible: there is no database, or its owner may not log in or has an unknown password.
pub(crate) async fn check_routing(
    remote: &Remote<'_>,
    balancer: &Host,
    port: u16,
    cluster: &Cluster,
    secrets: &Secrets,
    expects_standby: bool,
) -> Result<bool, Failure> {
    check_login(remote, balancer, port, cluster, secrets, Some(expects_standby)).await
}

/// Like [`check_routing`], but any member may answer if `expects_standby` is `None`.
pub(crate) async fn check_login(
    remote: &Remote<'_>,
    balancer: &Host,
    port: u16,
    cluster: &Cluster,
    secrets: &Secrets,
    expects_standby: Option<bool>,
) -> Result<bool, Failure> {
    let step = format!("connect through {} port {port}", balancer.name);
    let can_log_in = |owner: &str| {
        secrets.knows_password(owner)
            && cluster.declared_role(owner).is_none_or(|role| role.admits_password(Timestamp::now()))
    };
    let Some(database) = cluster.databases.first().filter(|it| can_log_in(&it.owner)) else {
        return Ok(false);
    };
    let login = Login {
        host: balancer.cluster_address.as_str(),
        port,
        user: &database.owner,
        password: secrets.role_password(&database.owner),
        database: &database.name,
    };
    let command = login.command_with(&cluster.bin_dir(remote.host), "select pg_is_in_recovery()");
    let mut shell = Shell::open(remote, &step).await?;
    let check = async || {
        let output = shell.run(&command, Duration::from_secs(90)).await?;
        Ok(judge(&output, expects_standby.unwrap_or_else(|| answer(&output) == "t")))
    };
    match poll(ROUTING, check).await?.map_err(|unmet| unmet.why) {
        Ok(()) => Ok(true),
        Err(Miss::LoginDisabled) => Ok(false),
        Err(Miss::Error(cause)) => Err(remote.failure(&step, cause)),
    }
}

/// Checks without a login that a server accepts connections on a balancer's read port.
/// Returns false if the access rules keep this member from it.
pub(crate) async fn check_read_port(remote: &Remote<'_>, balancer: &Host, cluster: &Cluster) -> Result<bool, Failure> {
    if !hba::accepts(cluster, balancer, remote.host) {
        return Ok(false);
    }
    let port = cluster.haproxy.read_port;
    let step = format!("connect through {} port {port}", balancer.name);
    let command = format!(
        "{}/pg_isready -h {} -p {port}",
        cluster.bin_dir(remote.host),
        quote(balancer.cluster_address.as_str())
    );
    let check = async || {
        let output = remote.run(&step, &command, &[], Duration::from_secs(30)).await?;
        Ok(if output.ok() { Verdict::Passed(()) } else { Verdict::Pending(output.stdout.trim().to_owned()) })
    };
    poll(ROUTING, check).await?.map(|()| true).map_err(|unmet| remote.failure(&step, unmet.why))
}

/// Opens the statistics page of the balancer on this host.
pub(crate) async fn check_statistics(
    remote: &Remote<'_>,
    cluster: &Cluster,
    secrets: &Secrets,
    tls: bool,
) -> Result<(), Failure> {
    let step = "open the statistics page";
    let scheme = if tls { format!("--cacert {CA_FILE} https") } else { "http".to_owned() };
    let command = format!("curl -sSf -m 5 -o /dev/null -K - {scheme}://127.0.0.1:{}/", cluster.haproxy.stats_port);
    let password = secrets.get("haproxy_stats_password").replace('\\', "\\\\").replace('"', "\\\"");
    let input = format!("user = \"admin:{password}\"\n");
    let output = remote.run(step, &command, input.as_bytes(), Duration::from_secs(20)).await?;
    if output.ok() { Ok(()) } else { Err(remote.failure(step, output.error_summary())) }
}

/// The result or the error. A warning may precede the result, as on a standby with another collation version.
fn answer(output: &Output) -> &str {
    let text = output.stdout.trim();
    text.lines().next_back().filter(|_| output.ok()).unwrap_or(text)
}

/// Judges the output of `select pg_is_in_recovery()`. psql does not print the SQLSTATE of a failed login, only its message.
fn judge(output: &Output, expects_standby: bool) -> Verdict<(), Miss> {
    let cause = match (answer(output), expects_standby) {
        ("t", true) | ("f", false) if output.ok() => return Verdict::Passed(()),
        ("t", _) => "a standby answered instead of the primary",
        ("f", _) => "the primary answered instead of a standby: do all standbys lag by more than haproxy.max_read_lag?",
        (error, _) if error.contains("is not permitted to log in") => return Verdict::Pending(Miss::LoginDisabled),
        (error, _) if error.contains("too many connections for") => return Verdict::Pending(Miss::LoginDisabled),
        // PgBouncer reports this for every role that its `auth_query` leaves out.
        (error, _) if error.contains("no such user") => return Verdict::Pending(Miss::LoginDisabled),
        (error, _) => error,
    };
    Verdict::Pending(Miss::Error(cause.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expected_kind_of_server_passes() {
        let judged = |status, stdout: &str, standby| {
            judge(&Output { status, stdout: stdout.to_owned(), ..Output::default() }, standby)
        };
        assert_eq!([judged(0, "t\n", true), judged(0, "f\n", false)], [Verdict::Passed(()), Verdict::Passed(())]);
        for verdict in
            [judged(0, "f\n", true), judged(0, "t\n", false), judged(2, "psql: error: timeout expired\n", true)]
        {
            assert!(matches!(verdict, Verdict::Pending(Miss::Error(_))), "{verdict:?}");
        }
        let warned = "WARNING:  database \"app\" has a collation version mismatch\nt\n";
        assert_eq!(judged(0, warned, true), Verdict::Passed(()));
        let refused = "psql: error: FATAL:  role \"app\" is not permitted to log in\n";
        assert_eq!(judged(2, refused, false), Verdict::Pending(Miss::LoginDisabled));
    }
}
