//! A standby cluster of a PostgreSQL server that pgha does not manage, and its promotion.

use std::{fs, os::unix::fs::PermissionsExt as _};

use anyhow::{Result, ensure};
use pgha_lab::{cluster, release, sql::Server};

use super::health::{await_reason, await_result};
use super::layout::{DIRECT_PORT, FOREIGN_SERVER, FOREIGN_STANDBY, Sites, query};

const CLUSTER: &str = "moved";
const ROLES: &[&str] = &["postgres", "zookeeper", "haproxy", "archive"];
const WRITE_PORT: u16 = 5000;
const READ_PORT: u16 = 5001;
const COUNT: &str = "SELECT count(*) FROM orders";

/// Debian's own cluster, whose configuration is outside the data directory.
const SERVER: &str = "set -e; export DEBIAN_FRONTEND=noninteractive; apt-get --quiet=2 update
    mkdir -p /usr/share/man/man1
    apt-get --quiet=2 --no-install-recommends install postgresql-15
    version=$(ls /etc/postgresql); pg_dropcluster --stop $version main; pg_createcluster $version main
    pg_conftool set listen_addresses '*'
    pg_conftool set wal_log_hints on
    echo 'host all,replication all samenet scram-sha-256' >> /etc/postgresql/15/main/pg_hba.conf
    systemctl restart postgresql@15-main
    runuser -u postgres -- psql --set=ON_ERROR_STOP=1 <<'SQL'
        CREATE ROLE mover LOGIN REPLICATION PASSWORD 'source-secret';
        CREATE ROLE shop LOGIN PASSWORD 'shop-secret';
        CREATE DATABASE shop OWNER shop;
SQL";

pub(crate) fn follow_and_promote(sites: &Sites<'_>) -> Result<String> {
    let (server, member) = (sites.host(FOREIGN_SERVER)?, sites.host(FOREIGN_STANDBY)?);
    // Hosts that an earlier run has kept.
    if member.exec("test -d /etc/pgha")?.success() {
        sites.run("destroy", CLUSTER, &["--yes", "--with-data", "--name", CLUSTER])?;
    }
    server.run(&release::current().adapt(SERVER))?;
    let address = (server.address(), DIRECT_PORT).into();
    let source =
        Server { address, user: "shop".to_owned(), password: "shop-secret".to_owned(), database: "shop".to_owned() };
    query(&source, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")?;

    let password = sites.controller.file("source.password");
    fs::write(&password, "source-secret\n")?;
    fs::set_permissions(&password, fs::Permissions::from_mode(0o600))?;
    let sections = format!(
        "[haproxy]\nport = {WRITE_PORT}\nread_port = {READ_PORT}\n\
         [standby_cluster]\nhosts = ['{address}']\nuser = 'mover'\npassword_file = 'source.password'"
    );
    sites.write_inventory(CLUSTER, &[(FOREIGN_STANDBY, ROLES)], &sections)?;
    let unverified = sites.try_run("", CLUSTER, &["--yes"])?;
    ensure!(unverified.text.contains("sslrootcert"), "the self-signed certificate is trusted:\n{}", unverified.text);
    fs::write(sites.controller.file("source.crt"), server.run("cat /etc/ssl/certs/ssl-cert-snakeoil.pem")?)?;
    let sections = format!("{sections}\nsslmode = 'verify-ca'\nsslrootcert = 'source.crt'");
    sites.write_inventory(CLUSTER, &[(FOREIGN_STANDBY, ROLES)], &sections)?;
    sites.apply(CLUSTER, &["--yes"])?;
    sites.apply(CLUSTER, &["--plan", "--check"])?;
    await_reason(sites, &[FOREIGN_STANDBY], "standby_leading")?;
    sites.run("site status", CLUSTER, &[])?;
    let [writer, reader] = [WRITE_PORT, READ_PORT].map(|port| source.at((member.address(), port).into()));

    let refused = sites.try_run("site promote", CLUSTER, &["--yes"])?;
    ensure!(refused.code != Some(0), "it was promoted beside its running source:\n{}", refused.text);
    query(&source, "INSERT INTO orders VALUES (1001)")?;
    await_result(&reader, COUNT, "1001")?;

    query(&source, "INSERT INTO orders VALUES (1002)")?;
    server.run(&release::current().adapt("systemctl stop postgresql@15-main"))?;
    sites.run("site promote", CLUSTER, &["--yes"])?;
    await_result(&writer, COUNT, "1002")?;
    query(&writer, "INSERT INTO orders VALUES (1003)")?;
    sites.apply(CLUSTER, &["--yes"])?;
    let password = cluster::secret(&sites.controller.file(&format!("{CLUSTER}.secrets.toml")), "superuser_password")?;
    await_result(&Server { user: "postgres".to_owned(), password, ..writer }, "SELECT pg_is_in_recovery()", "f")?;
    member.run("timeout 180 pghactl backup --full")?;
    Ok("followed, promoted without a lost row, and backed up".to_owned())
}
