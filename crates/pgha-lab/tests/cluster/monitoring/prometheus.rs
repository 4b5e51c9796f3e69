//! Runs Debian's Prometheus on the balancer, with the files and the instructions of `pgha-install monitoring`.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, cluster::BALANCER};

use super::query::Prometheus;
use crate::site::{Site, feed};

pub(super) const DIRECTORY: &str = "/etc/prometheus/pgha";

const INSTALL: &str = "set -e; export DEBIAN_FRONTEND=noninteractive; apt-get --quiet=2 update
apt-get --quiet=2 --no-install-recommends install prometheus
systemctl disable --now prometheus";
/// A unit of its own, because the sandbox of Debian's unit needs more than a container may have.
const START: &str = "set -e; chown -R prometheus: /etc/prometheus/pgha/main
install -d -o prometheus /var/lib/prometheus/lab
promtool check config /etc/prometheus/prometheus.yml
systemd-run --quiet --collect --unit=lab-prometheus --uid=prometheus \
prometheus --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path=/var/lib/prometheus/lab";
const REMOVE: &str = "systemctl stop lab-prometheus; rm -rf /etc/prometheus/pgha /var/lib/prometheus/lab";

pub(crate) fn start(site: &Site<'_>) -> Result<String> {
    let (host, into) = (site.lab.host(BALANCER)?, tempfile::tempdir()?);
    let (from, path) = (host.address().to_string(), into.path().to_string_lossy());
    let options = ["--into", &path, "--installed-at", DIRECTORY, "--from", &from, "--interval", "2"];
    let said = site.order("monitoring", &options)?;
    ensure!(said.code == Some(0), "exit status {:?}:\n{}", said.code, said.text);
    let printed = said.text.split("\n\n").find(|paragraph| paragraph.starts_with("rule_files:"));
    let config = printed.with_context(|| format!("no entries for prometheus.yml in:\n{}", said.text))?;

    host.run(INSTALL)?;
    copy(&host, into.path(), DIRECTORY)?;
    write(&host, "/etc/prometheus/prometheus.yml", 0o644, config)?;
    host.run(START)?;
    let prometheus = Prometheus::of(site)?;
    prometheus
        .await_some("count(up == 1) == 7 and count(pg_up == 1) == 3", Duration::from_secs(60))
        .with_context(|| host.journal("lab-prometheus", 30).unwrap_or_default())?;
    let renamed = prometheus.query(r#"{exported_scope!=""} or {exported_name!=""}"#)?;
    ensure!(renamed.is_empty(), "the agents' labels were renamed: {renamed:?}");
    let version = &prometheus.get("status/buildinfo")?["version"];
    Ok(format!("Prometheus {version} scrapes three agents, their exporters and HAProxy"))
}

/// Also removes the copy of HAProxy's password.
pub(crate) fn stop(site: &Site<'_>) -> Result<String> {
    site.lab.host(BALANCER)?.run(REMOVE)?;
    Ok("stopped".to_owned())
}

/// Copies a directory of text files to a host, with their modes.
fn copy(host: &Host, from: &Path, to: &str) -> Result<()> {
    host.run(&format!("install -d -m 755 {to}"))?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (metadata, target) = (entry.metadata()?, format!("{to}/{}", entry.file_name().display()));
        if metadata.is_dir() {
            copy(host, &entry.path(), &target)?;
        } else {
            write(host, &target, metadata.permissions().mode() & 0o777, &fs::read_to_string(entry.path())?)?;
        }
    }
    Ok(())
}

fn write(host: &Host, path: &str, mode: u32, content: &str) -> Result<()> {
    let said = feed(host, &format!("umask 077; cat > {path} && chmod {mode:o} {path}"), content)?;
    ensure!(said.code == Some(0), "cannot write {path} on {}: {}", host.name(), said.text);
    Ok(())
}
