//! A staging cluster beside production's S3 repository: a copied inventory is refused, and a clone only reads.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::cluster::{BALANCER, Cluster};

use super::object_store::{self, ACCESS_KEY, SECRET_KEY};
use super::support::{LIMIT, await_first_backup, ensure_no_gap, labels, value, write_segment};
use crate::recovery::archived;
use crate::site::Site;

/// Production's configuration, kept on the archive host to read its repository.
const PRODUCTION: &str = "/srv/object-store/production.conf";

/// The wiped hosts stand in for staging's. The clone gets credentials that could write, so only pgha protects the source.
pub(crate) fn clone(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let time = fill(cluster)?;
    cluster.host(BALANCER)?.run(&format!("cp /etc/pgbackrest/pgbackrest.conf {PRODUCTION}"))?;
    let wiped = site.order("destroy", &["--with-data", "--name", "main"])?;
    ensure!(wiped.code == Some(0), "exit status {:?}:\n{}", wiped.code, wiped.text);
    let before = checksums(cluster)?;
    ensure!(before.contains("pgha-owner.main") && before.contains("backup.manifest"), "{before}");
    let refused = |cause: &str| {
        let run = site.install(&site.inventory(), &["--yes"])?;
        ensure!(run.code != Some(0) && run.text.contains(cause), "not `{cause}`:\n{}", run.text);
        let data = cluster.host("db1")?.run("find /var/lib/postgresql -path '*/pgha*' -name PG_VERSION")?;
        ensure!(data.is_empty(), "a refused run has left data: {data}");
        anyhow::Ok(())
    };
    refused("belongs to another cluster")?;
    without_passphrase(site, || refused("its files cannot be read"))?;

    let passphrase = pgha_lab::cluster::secret(&site.secrets(), "repository_passphrase")?;
    let secrets = format!(
        "{}clone_s3_access_key = '{ACCESS_KEY}'\nclone_s3_secret_key = '{SECRET_KEY}'\n\
         clone_repository_passphrase = '{passphrase}'\n",
        fs::read_to_string(site.secrets())?
    );
    fs::write(site.secrets(), secrets)?;
    site.extend(&(object_store::section().replace("archive.s3", "clone.s3") + "encrypt = true"))?;
    site.extend(&format!(
        "archive.s3.path = '/staging'\narchive.keep_full = 2\nclone.cluster = 'misspelled'\nclone.time = '{time}'"
    ))?;
    refused("no backup")?;
    site.extend("clone.cluster = 'main'\nclone.sql.postgres = 'UPDATE customers SET typo = 1'")?;
    refused("clone.sql.postgres failed")?;
    site.extend("clone.sql.postgres = \"UPDATE customers SET email = 'masked'\"")?;
    let output = site.converge()?.text;
    ensure!(output.contains("subscription orders") && output.contains("foreign server billing"), "{output}");
    cluster.await_complete(LIMIT)?;
    for (query, expected) in [
        ("SELECT count(*) || ' ' || string_agg(DISTINCT email, ',') FROM customers", "1000 masked"),
        ("SELECT (subenabled OR subslotname IS NOT NULL)::text FROM pg_subscription", "false"),
        ("SELECT (rolpassword IS NULL)::text FROM pg_authid WHERE rolname = 'analyst'", "true"),
    ] {
        let found = value(cluster, query)?;
        ensure!(found == expected, "{query}: {found}");
    }
    let connected = cluster.write("COPY (SELECT WHERE false) TO PROGRAM 'bash -c \": </dev/tcp/127.0.0.1/5432\"'");
    ensure!(connected.is_err(), "a program of the clone has opened a network connection");
    cluster.host("db1")?.run("test ! -e /etc/pgbackrest/clone.conf")?;

    back_up_and_expire(cluster)?;
    let after = checksums(cluster)?;
    ensure!(after == before, "production's repository has changed from\n{before}\nto\n{after}");
    Ok(format!("{} files of production are unchanged", after.lines().count()))
}

/// A refused `run` with the default encryption must store no passphrase, or a takeover would expect an encrypted repository.
fn without_passphrase(site: &Site<'_>, run: impl FnOnce() -> Result<()>) -> Result<()> {
    let (inventory, secrets) = (fs::read_to_string(site.inventory())?, fs::read_to_string(site.secrets())?);
    let others = secrets.lines().filter(|line| !line.starts_with("repository_passphrase"));
    fs::write(site.secrets(), others.flat_map(|line| [line, "\n"]).collect::<String>())?;
    fs::write(site.inventory(), inventory.replace("encrypt = true\n", ""))?;
    run()?;
    ensure!(!fs::read_to_string(site.secrets())?.contains("repository_passphrase"), "a passphrase was stored");
    fs::write(site.inventory(), inventory)?;
    Ok(fs::write(site.secrets(), secrets)?)
}

/// Returns a time at which `customers` had its rows.
fn fill(cluster: &Cluster<'_>) -> Result<String> {
    for statement in [
        "CREATE TABLE customers AS SELECT n || '@example.com' AS email FROM generate_series(1, 1000) n",
        "CREATE ROLE analyst LOGIN PASSWORD 'production'",
        "CREATE FOREIGN DATA WRAPPER remote; CREATE SERVER billing FOREIGN DATA WRAPPER remote OPTIONS (host 'production')",
        "CREATE SUBSCRIPTION orders CONNECTION 'host=/publisher' PUBLICATION orders WITH (connect = false)",
        "ALTER SUBSCRIPTION orders ENABLE",
    ] {
        cluster.write(statement)?;
    }
    let time = value(cluster, "SELECT clock_timestamp()::text")?;
    cluster.write("DELETE FROM customers")?;
    archived(cluster)?;
    Ok(time)
}

/// What the timers do over a retention period, with a switchover in between.
fn back_up_and_expire(cluster: &Cluster<'_>) -> Result<()> {
    await_first_backup(cluster, 2)?;
    let first = labels(cluster, 2)?;
    for command in ["backup", "switchover --yes", "backup --full", "backup --full"] {
        write_segment(cluster, 1000)?;
        cluster.host("db1")?.run(&format!("pghactl {command}"))?;
        cluster.await_complete(LIMIT)?;
    }
    let left = labels(cluster, 2)?;
    ensure!(first.iter().all(|label| !left.contains(label)), "{first:?} has not expired: {left:?}");
    ensure_no_gap(cluster)
}

/// The name and SHA-256 of each object in production's repository.
fn checksums(cluster: &Cluster<'_>) -> Result<String> {
    let (host, pgbackrest) = (
        cluster.host(BALANCER)?,
        format!("pgbackrest --config={PRODUCTION} --repo=2 --repo2-storage-ca-file=/srv/object-store/s3.crt"),
    );
    let listing = host.run(&format!("{pgbackrest} --recurse --output=json repo-ls"))?;
    let entries: std::collections::BTreeMap<String, serde_json::Value> = serde_json::from_str(&listing)?;
    let mut sums = String::new();
    for (name, _) in entries.iter().filter(|(_, entry)| entry["type"] == "file") {
        let sum =
            host.run(&format!("{pgbackrest} --raw repo-get {name} > /root/object && sha256sum < /root/object"))?;
        sums += &format!("{name} {}\n", sum.trim());
    }
    Ok(sums)
}
