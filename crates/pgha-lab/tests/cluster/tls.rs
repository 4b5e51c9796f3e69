//! Who reaches Postgres, by TLS and without it; and how a cluster in use comes by its certificates.

use std::{fs, process::Command, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{Cluster, DATABASES};
use pgha_lab::wait::until;
use pgha_lab::workload::{Settings, Workload};

use crate::site::{Site, feed};

/// Agents and their Postgres take up new files within this.
const SOON: Duration = Duration::from_secs(60);
/// Longest gap in writes over an agent that is restarted, generously.
const GAP: f64 = 10.0;

/// The host that clients are on; others have no `psql`.
const HOST: &str = "db3";
/// A client with the password on its standard input.
const CLIENT: &str = "read -r PGPASSWORD; export PGPASSWORD; psql --no-psqlrc --tuples-only --no-align";
/// What a client sees of its own connection.
const OWN: &str = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";

pub(crate) fn required(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let secrets: toml::Table = toml::from_str(&fs::read_to_string(site.secrets())?)?;
    let password = |name: &str| secrets.get(name).and_then(toml::Value::as_str).context("no such password");
    let try_as = |user: &str, target: &str| -> Result<String> {
        let sql = if target.contains("replication=") { "IDENTIFY_SYSTEM" } else { OWN };
        let script = format!("{CLIENT} --command='{sql}' 'user={user} connect_timeout=5 {target}'");
        let key = if user == "app" { "app_password" } else { "replication_password" };
        Ok(feed(&cluster.host(HOST)?, &script, &format!("{}\n", password(key)?))?.text)
    };
    // The authority's certificate is what clients are given.
    let authority = fs::read_to_string(site.file("lab.pki/ca.crt"))?;
    feed(&cluster.host(HOST)?, "cat > /tmp/ca.crt", &authority)?;
    let verified = "dbname=app sslmode=verify-full sslrootcert=/tmp/ca.crt channel_binding=require";
    for host in ["10.77.0.14", "lb1", "db1"] {
        let said = try_as("app", &format!("host={host} {verified}"))?;
        ensure!(said.trim() == "t", "{host}: {said}");
    }
    let refused = [
        ("app", "host=lb1 dbname=app sslmode=disable", "no encryption"),
        ("postgres", "host=db1 dbname=postgres sslmode=disable", "no encryption"),
        ("replicator", "host=db1 dbname=postgres replication=true sslmode=disable", "no encryption"),
        ("replicator", "host=db1 dbname=postgres replication=true", "requires a valid client certificate"),
    ];
    for (user, target, words) in refused {
        let said = try_as(user, target)?;
        ensure!(said.contains(words), "{user}, {target}: {said}");
    }
    certified(cluster, 2)?;
    Ok("by names and addresses, verified in full".to_owned())
}

/// Waits until two standbys stream, and `count` of them by TLS and with a certificate of a member.
fn certified(cluster: &Cluster<'_>, count: usize) -> Result<()> {
    let script = "cd /; runuser -u postgres -- psql --no-psqlrc --tuples-only --no-align --host=/var/run/postgresql --command=\"\
                  SELECT 'as ' || coalesce(client_dn, '') FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)\"";
    until("standbys that stream as they should", SOON, || {
        let mut said = String::new();
        for name in DATABASES {
            said += &cluster.host(name)?.run(script)?;
        }
        let (all, good) = (said.matches("as ").count(), said.matches("as /CN=Postgres on db").count());
        Ok(if (all, good) == (2, count) { Ok(()) } else { Err(said) })
    })?;
    Ok(())
}

/// TLS is switched off and on again while clients write.
pub(crate) fn off_and_on(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let workload = Workload::start(Settings::paced(cluster.balancer.clone()))?;
    let without = site.text().replace("[postgres]\n", "[postgres]\ntls = \"off\"\n");
    for (text, count) in [(without.as_str(), 0), (site.text(), 2)] {
        fs::write(site.inventory(), text)?;
        let said = site.install(&site.inventory(), &["--yes"])?;
        ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
        let said = site.install(&site.inventory(), &["--plan", "--check"])?;
        ensure!(said.code == Some(0), "something is left to do:\n{}", said.text);
        certified(cluster, count)?;
        for name in DATABASES {
            let shown = cluster.ask(name, "SHOW ssl")?;
            ensure!(shown == [[Some(if count == 0 { "off" } else { "on" }.to_owned())]], "{name}: {shown:?}");
        }
    }
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// The certificate that a Postgres shows, by its number; and the one that it has.
const SHOWN: &str =
    "openssl s_client -starttls postgres -connect ADDRESS:5432 < /dev/null 2> /dev/null | openssl x509 -noout -serial";
const OWNED: &str = "openssl x509 -noout -serial -in /etc/pgha/tls/postgres.pem";

/// The CA is replaced without an interruption; the old certificates are rejected afterwards.
pub(crate) fn rotate_ca(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let started = "SELECT pg_postmaster_start_time()::text";
    let (primary, before) = (cluster.await_complete(SOON)?.primary, cluster.ask("db1", started)?);
    let host = cluster.host("db1")?;
    let old = host.run(OWNED)?;
    host.run("cp --preserve /etc/pgha/tls/zookeeper.pem /root/old.pem")?;
    let colleague = tempfile::tempdir()?;
    ensure!(Command::new("cp").arg("-a").arg(site.file(".")).arg(colleague.path()).status()?.success(), "cp failed");
    let workload = Workload::start(Settings::paced(cluster.balancer.clone()))?;
    let said = site.order("rotate", &[])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    let said = site.install(&colleague.path().join(site.inventory().file_name().unwrap_or_default()), &[])?;
    let is_refused = said.code == Some(1) && said.text.contains("the hosts use another CA than");
    ensure!(is_refused, "the copy from before the rotation, exit status {:?}:\n{}", said.code, said.text);
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    for name in DATABASES {
        let host = cluster.host(name)?;
        let (owned, ask) = (host.run(OWNED)?, SHOWN.replace("ADDRESS", &host.address().to_string()));
        ensure!(owned != old, "{name} has the old certificate");
        let shown = cluster.host(HOST)?.run(&ask)?;
        ensure!(shown == owned, "{name} shows {shown}, and has {owned}");
    }
    ensure!(cluster.ask("db1", started)? == before, "Postgres was restarted");
    let after = cluster.await_complete(SOON)?.primary;
    ensure!(after == primary, "{after} took over from {primary}");
    let ask = "echo srvr | timeout 5 openssl s_client -connect 127.0.0.1:2281 -ign_eof";
    for (certificate, words) in [("/root/old.pem", "alert"), ("/etc/pgha/tls/zookeeper.pem", "Mode: ")] {
        let said = host.run(&format!("{{ {ask} -cert {certificate} -key {certificate} 2>&1; }} || true"))?;
        ensure!(said.contains(words), "{certificate}: {said}");
    }
    certified(cluster, 2)?;
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}
