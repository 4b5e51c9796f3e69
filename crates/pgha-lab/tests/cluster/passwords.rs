//! Passwords become others while clients write.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::cluster::{DATABASES, secret};
use pgha_lab::sql::Server;
use pgha_lab::workload::{Settings, Workload};

use crate::site::{Site, feed};

/// Nothing is restarted for it but ZooKeeper's servers, one at a time.
const GAP: f64 = 5.0;
/// What Postgres says of a login that it refuses, since a moment.
const REFUSED: &str =
    "journalctl --unit=pgha-postgres --since=@SINCE --grep='password authentication failed' --quiet | wc -l";

pub(crate) fn rotate(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let before = secret(&site.secrets(), "app_password")?;
    let app = |password: &str| Server {
        user: "app".to_owned(),
        database: "app".to_owned(),
        password: password.to_owned(),
        ..cluster.balancer.clone()
    };
    let since = cluster.host("db1")?.run("date +%s")?;
    let workload = Workload::start(Settings::paced(app(&before)))?;
    let outdated = fs::read(site.secrets())?;
    let said = site.order("rotate", &["--passwords"])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    for name in DATABASES {
        let refused = cluster.host(name)?.run(&REFUSED.replace("SINCE", since.trim()))?;
        ensure!(refused.trim() == "0", "{name}: {} logins refused", refused.trim());
    }
    check_refused(site, &outdated)?;
    let client = cluster.host("db3")?;
    let login = |user: &str, password: &str| -> Result<String> {
        let script = format!(
            "read -r PGPASSWORD; export PGPASSWORD; psql --no-psqlrc --tuples-only --no-align --command='SELECT 1' \
                 'host=lb1 dbname=app connect_timeout=5 user={user}'"
        );
        Ok(feed(&client, &script, &format!("{password}\n"))?.text)
    };
    let refused = login("postgres", &cluster.balancer.password)?;
    ensure!(refused.contains("password authentication failed"), "the old one: {refused}");
    ensure!(
        login("postgres", &secret(&site.secrets(), "superuser_password")?)?.trim() == "1",
        "the new one is refused"
    );
    ensure!(secret(&site.secrets(), "app_password")? == before, "nobody asked for another one of app");

    let outdated = fs::read(site.secrets())?;
    let said = site.order("rotate", &["--role", "app"])?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    check_refused(site, &outdated)?;
    ensure!(login("app", &before)?.contains("password authentication failed"), "the old one of app is good");
    ensure!(login("app", &secret(&site.secrets(), "app_password")?)?.trim() == "1", "the new one of app is refused");
    let said = site.order("rotate", &["--role", "nobody"])?;
    ensure!(said.code == Some(2) && said.text.contains("is not a role with a password"), "{}", said.text);
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// Not even `--yes` lets a secrets file from before the rotation undo it.
fn check_refused(site: &Site<'_>, outdated: &[u8]) -> Result<()> {
    let current = fs::read(site.secrets())?;
    fs::write(site.secrets(), outdated)?;
    let said = site.install(&site.inventory(), &["--yes"]);
    fs::write(site.secrets(), current)?;
    let said = said?;
    let is_refused = said.code == Some(1) && said.text.contains("is from before a password rotation");
    ensure!(is_refused, "the outdated secrets file, exit status {:?}:\n{}", said.code, said.text);
    Ok(())
}
