//! Hosts without apt, on which the operator has installed the programs.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::DATABASES;
use pgha_lab::faults::CONVERGED;

use crate::bad_input::untouched;
use crate::site::Site;
use crate::sites::health::{await_result, wait};
use crate::steps::{refused, run};

/// Prints what the hosts must lack, or else the group would prove nothing.
const DEBIAN_PARTS: &str = "command -v apt-get dpkg perl psql pg_ctlcluster locale-gen; getent group nogroup; \
                            getent passwd zookeeper; ls -d /run/haproxy /run/postgresql /usr/share/java 2> /dev/null; true";
const REMOVED: &str = "/usr/pgsql-17/bin/pg_rewind";

/// The refusal names the one program that one host lacks, and nothing else.
pub(crate) fn missing_program(site: &Site<'_>) -> Result<String> {
    let host = site.lab.host("db2")?;
    let found = host.run(DEBIAN_PARTS)?;
    ensure!(found.is_empty(), "the image still has:\n{found}");
    host.run(&format!("mv {REMOVED} /root/"))?;
    let result = untouched(site, |site| {
        let said = site.install(&site.inventory(), &["--yes", "--json"])?;
        let list = r#"cannot install them:\nPostgreSQL 17 in /usr/pgsql-17/bin: pg_rewind""#;
        let is_exact = said.text.contains(list) && said.text.matches("cannot install them").count() == 1;
        ensure!(said.code == Some(1) && is_exact, "exit status {:?}:\n{}", said.code, said.text);
        Ok(())
    });
    host.run(&format!("mv /root/pg_rewind {REMOVED}"))?;
    result
}

pub(crate) fn upgrade_refused(site: &Site<'_>) -> Result<String> {
    refused(site, "upgrade lab.toml --yes", "pgha-install restart INVENTORY HOST")?;
    Ok("it names the operator's steps".to_owned())
}

pub(crate) fn major_upgrade(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    cluster.write("CREATE TABLE before_upgrade AS SELECT 17 AS version")?;
    site.extend("[cluster]\npostgres = 18")?;
    run(site, "upgrade lab.toml --major --yes")?;
    run(site, "upgrade lab.toml --major --finish --yes")?;
    cluster.await_complete(CONVERGED)?;
    for name in DATABASES {
        let server = cluster.balancer.at((cluster.host(name)?.address(), 5432).into());
        let query = "SELECT version || current_setting('data_directory') FROM before_upgrade";
        await_result(&server, query, "17/var/lib/pgsql/18/pgha")?;
    }
    run(site, "lab.toml --plan --check")?;
    Ok("from 17 to 18".to_owned())
}

const AS_POSTGRES: &str = "runuser -u postgres -- env --chdir=/ PGDATA=/var/lib/pgsql/17/data /usr/pgsql-17/bin";
const SOURCE_SETTINGS: &str = r#"set -e; cd /var/lib/pgsql/17/data; echo "listen_addresses = '*'" >> postgresql.conf
    echo 'host all all 10.77.0.0/24 scram-sha-256' >> pg_hba.conf
    echo 'host replication replicator 10.77.0.0/24 scram-sha-256' >> pg_hba.conf"#;
const START_SOURCE: &str = "systemctl enable --now postgresql-17";

/// Queries the server that runs on the source's data directory, through whichever socket its manager has given it.
fn sql(host: &Host, statement: &str) -> Result<String> {
    let socket = "$(sed -n 5p /var/lib/pgsql/17/data/postmaster.pid)";
    Ok(host.run(&format!("{AS_POSTGRES}/psql -XAtq --host={socket} --command=\"{statement}\""))?.trim().to_owned())
}

/// A primary and a standby in the package's unit are adopted in place, given back, and adopted for good.
pub(crate) fn adopt_in_place(site: &Site<'_>) -> Result<String> {
    let (primary, standby) = (site.lab.host("db1")?, site.lab.host("db2")?);
    let init = "initdb --data-checksums --locale=en_US.UTF-8 --auth-local=peer --auth-host=scram-sha-256";
    primary.run(&format!("{AS_POSTGRES}/{init} && {SOURCE_SETTINGS}\n{START_SOURCE}"))?;
    wait("the source", || sql(&primary, "SELECT"))?;
    sql(&primary, "CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'secret'; CREATE TABLE steps (name text)")?;
    standby.run(&format!(
        "{AS_POSTGRES}/pg_basebackup --dbname='host={} user=replicator password=secret' --pgdata=/var/lib/pgsql/17/data \
         --write-recovery-conf --checkpoint=fast && {START_SOURCE}",
        primary.address()
    ))?;
    let await_rows = |count: usize| {
        wait("the standby's rows", || {
            let found = sql(&standby, "SELECT count(*) FROM steps")?;
            ensure!(found == count.to_string(), "it has {found}");
            Ok(())
        })
    };
    await_rows(0)?;

    let lab = site.lab;
    let keys = format!("--ssh-key {} --ssh-known-hosts {}", lab.identity().display(), lab.known_hosts().display());
    run(site, &format!("init --from {} --ssh-user ops {keys}", primary.address()))?;
    let text = fs::read_to_string(site.file("inventory.toml"))?;
    ensure!(text.contains("manager = \"systemd\"") && text.contains("postgresql-17.service"), "{text}");
    let steps = [("", false), ("--cutover", true), ("--back", false), ("--cutover", true), ("--finish", true)];
    for (index, (step, is_adopted)) in steps.into_iter().enumerate() {
        run(site, &format!("adopt inventory.toml {step} --yes"))?;
        let unit = if is_adopted { "pgha-postgres" } else { "postgresql-17" };
        primary.run(&format!("systemctl is-active {unit}"))?;
        sql(&primary, &format!("INSERT INTO steps VALUES ('{step}')"))?;
        await_rows(index + 1)?;
    }
    run(site, "inventory.toml --plan --check")?;
    Ok("cutover, way back, cutover and finish".to_owned())
}
