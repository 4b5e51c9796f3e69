//! The applications' host, outside the cluster: `psql`, Java, and a plain PostgreSQL server that the guide calls `old`.

use anyhow::{Result, ensure};
use pgha_lab::{Host, cluster, quote, release, wait::until};

use super::{guide, job::LIMIT};
use crate::site::{Site, feed};

pub(crate) const HOST: &str = "host5";

/// The write port, as the application's role.
pub(super) const WRITE: &str = "host=lb1 user=app dbname=app";
/// The read port, as the application's role.
pub(super) const READ: &str = "host=lb1 port=5433 user=app dbname=app";
/// The write port, as the superuser.
pub(super) const ADMIN: &str = "host=lb1 user=postgres dbname=app";
/// The plain server.
pub(super) const FOREIGN: &str = "host=old user=postgres dbname=shop";
/// Of the plain server's roles, and of the CDC role.
pub(super) const PASSWORD: &str = "secret";

const INSTALL: &str = "set -e; export DEBIAN_FRONTEND=noninteractive; apt-get --quiet=2 update
mkdir -p /usr/share/man/man1
apt-get --quiet=2 --no-install-recommends install postgresql-15 default-jre-headless libpostgresql-jdbc-java
pg_conftool set listen_addresses '*'
pg_conftool set wal_level logical
echo 'host all all samenet scram-sha-256' >> /etc/postgresql/15/main/pg_hba.conf
systemctl restart postgresql@15-main";
/// Debian's JRE has the compiler's module, but no `javac`.
const COMPILE: &str = "cd; cat > Client.java && java --module jdk.compiler/com.sun.tools.javac.Main \
                       -classpath /usr/share/java/postgresql.jar Client.java";

pub(crate) fn set_up(site: &Site<'_>) -> Result<String> {
    let client = Client::of(site)?;
    client.host.run(&release::current().adapt(INSTALL))?;
    let foreign = format!("old:*:*:*:{PASSWORD}\n");
    for host in site.lab.hosts() {
        host.run(&format!("echo '{} old' >> /etc/hosts", client.host.address()))?;
        run_with(&host, "umask 077; cat > ~/.pgpass", &foreign)?;
    }
    let app = cluster::secret(&site.secrets(), "app_password")?;
    let superuser = cluster::secret(&site.secrets(), "superuser_password")?;
    let cdc = format!("*:*:*:cdc:{PASSWORD}\n");
    run_with(&client.host, "cat >> ~/.pgpass", &format!("{cdc}*:*:*:app:{app}\n*:*:*:postgres:{superuser}\n"))?;
    run_with(&client.host, "runuser -u postgres -- sh -c 'umask 077; cat > ~/.pgpass'", &cdc)?;
    local_sql(&client.host, &format!("ALTER ROLE postgres PASSWORD '{PASSWORD}'; CREATE DATABASE shop"))?;
    run_with(&client.host, COMPILE, include_str!("Client.java"))?;
    client.sql(WRITE, "SELECT")?;
    Ok(format!("PostgreSQL {}", client.sql(FOREIGN, "SHOW server_version")?))
}

pub(super) struct Client {
    pub(super) host: Host,
}

impl Client {
    pub(super) fn of(site: &Site<'_>) -> Result<Self> {
        Ok(Self { host: site.lab.host(HOST)? })
    }

    /// Runs statements one by one in `psql`, and returns their rows.
    pub(super) fn sql(&self, server: &str, statements: &str) -> Result<String> {
        run_with(&self.host, &psql(server), statements)
    }

    /// Waits until a query has this result. The server may be unreachable meanwhile.
    pub(super) fn await_result(&self, server: &str, query: &str, expected: &str) -> Result<()> {
        Ok(until(&format!("`{expected}` as the result of `{query}`"), LIMIT, || {
            let result = self.sql(server, query).map_err(|error| error.to_string());
            Ok(result.and_then(|rows| if rows == expected { Ok(()) } else { Err(rows) }))
        })?)
    }
}

/// A command that runs the statements on its standard input and prints only rows.
pub(super) fn psql(server: &str) -> String {
    let options = "--no-psqlrc --quiet --tuples-only --no-align --set=ON_ERROR_STOP=1";
    format!("timeout {} psql {options} {}", LIMIT.as_secs(), quote(server))
}

/// Runs statements as the superuser over a host's Unix socket, which needs no password.
pub(super) fn local_sql(host: &Host, statements: &str) -> Result<String> {
    run_with(host, &format!("runuser -u postgres -- {}", psql("dbname=postgres")), statements)
}

/// A command that runs a scenario of `Client.java` on a port of HAProxy, with the guide's URL.
pub(super) fn java(scenario: &str, port: u16, user: &str) -> Result<String> {
    let url = guide::block("JDBC", "text", 0)?;
    let url = url.replace(":5432/", &format!(":{port}/")).replace("user=app", &format!("user={user}"));
    Ok(format!("java -classpath /usr/share/java/postgresql.jar:/root Client {scenario} {}", quote(&url)))
}

/// A query for the number of a table's rows and a checksum of them.
pub(super) fn checksum(table: &str) -> String {
    format!("SELECT count(*), sum(hashtextextended(r::text, 0)) FROM {table} r")
}

fn run_with(host: &Host, script: &str, input: &str) -> Result<String> {
    let said = feed(host, script, input)?;
    ensure!(said.code == Some(0), "{}: `{script}` exited with {:?}:\n{}", host.name(), said.code, said.text);
    Ok(said.text.trim_end().to_owned())
}
