//! The Debian package in `PGHA_PACKAGE`: a bare host installs it, and creates a cluster on the others with two commands.

use std::{
    env,
    fs::File,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Host,
    cluster::{BALANCER, DATABASES},
    release,
};

use crate::site::{Site, feed};

/// The host that is not part of the cluster.
const CONTROL_NODE: &str = BALANCER;

/// The unit files, and each running service with an ID that changes if it is restarted.
const UNITS: &str = "set -eo pipefail; systemctl list-unit-files --no-legend --state=enabled,disabled,static
systemctl list-units --type=service --state=running --plain --no-legend | cut -d' ' -f1 | grep -v '^user@' |
    xargs systemctl show --property=Id,InvocationID";

const FILES: &str = "set -e; cd /usr/share
ls man/man1/{pgha-install,pgha-install-init,pghactl,pghactl-config-set}.1.gz pgha/inventory.schema.json
ls bash-completion/completions/pghactl zsh/vendor-completions/_pgha-install fish/vendor_completions.d/pghactl.fish
ls doc/pgha/{copyright,docs/quickstart.md,examples/three-node.toml}";

pub(crate) fn install_package(site: &Site<'_>) -> Result<String> {
    let host = site.lab.host(CONTROL_NODE)?;
    ensure!(!host.exec("command -v cargo rustc pgha-install")?.success(), "{CONTROL_NODE} is not a bare host");
    install_without_restarts(&host)?;
    host.run(FILES)?;
    let scripts = host.run("dpkg-query --control-list pgha")?;
    ensure!(scripts.lines().all(|name| name == "md5sums"), "the package has maintainer scripts: {scripts}");
    let version = as_operator(&host, "pgha-install --version")?;
    ensure!(version.contains("(commit "), "{version}");
    Ok(version.trim().to_owned())
}

pub(crate) fn init_and_install(site: &Site<'_>) -> Result<String> {
    let host = site.lab.host(CONTROL_NODE)?;
    copy(&site.lab.identity(), &host, "/home/ops/.ssh/id_ed25519", &["--mode=600", "--owner=ops"])?;
    let addresses = DATABASES.iter().map(|name| Ok(site.lab.host(name)?.address().to_string()));
    let addresses = addresses.collect::<Result<Vec<_>>>()?;
    let version = release::current().postgres();
    let written = as_operator(&host, &format!("pgha-install init --postgres {version} {}", addresses.join(" ")))?;
    let next = written.lines().last().context("init printed nothing")?;
    let installed = as_operator(&host, next)?;
    as_operator(&host, "grep -x '#:schema /usr/share/pgha/inventory.schema.json' inventory.toml")?;

    let url = installed.split_whitespace().find(|word| word.starts_with("postgresql://app@"));
    let url = url.with_context(|| format!("no connection string in:\n{installed}"))?;
    let password = as_operator(&host, r#"sed -n 's/^app_password = "\(.*\)"/\1/p' inventory.secrets.toml"#)?;
    let statements = "CREATE TABLE packaged AS SELECT generate_series(1, 1000); SELECT count(*) FROM packaged";
    // The connection string names the CA by its path on the control node, which has no psql.
    let (client, ca) = (site.lab.host(DATABASES[0])?, as_operator(&host, "cat inventory.pki/ca.crt")?);
    let (_, ca_file) = url.split_once("sslrootcert=").with_context(|| format!("{url} names no CA"))?;
    ensure!(ca_file.starts_with('/'), "{url} works in only one directory");
    client.run(&format!("echo {} | install -D -m 644 /dev/stdin {ca_file}", pgha_lab::quote(&ca)))?;
    let psql = format!("read -r PGPASSWORD; export PGPASSWORD; psql -qAtw '{url}' -c '{statements}'");
    let rows = feed(&client, &psql, &password)?;
    ensure!(rows.code == Some(0) && rows.text.lines().next() == Some("1000"), "writing to {url}: {}", rows.text);
    Ok(format!("1000 rows written to {url}"))
}

/// The package leaves a running member and its files alone.
pub(crate) fn install_on_member(site: &Site<'_>) -> Result<String> {
    let member = site.lab.host(DATABASES[0])?;
    install_without_restarts(&member)?;
    let found = as_operator(&member, "command -v pghactl pgha-install")?;
    ensure!(found == "/usr/local/bin/pghactl\n/usr/bin/pgha-install\n", "PATH leads to:\n{found}");
    as_operator(&site.lab.host(CONTROL_NODE)?, "pgha-install inventory.toml --plan --check")?;
    Ok("no unit restarted, no drift".to_owned())
}

fn install_without_restarts(host: &Host) -> Result<()> {
    let package = env::var_os("PGHA_PACKAGE").map(PathBuf::from);
    let package = package.context("set PGHA_PACKAGE to the .deb that `cargo xtask package` builds")?;
    copy(&package, host, "/var/tmp/pgha.deb", &["--mode=644"])?;
    let before = host.run(UNITS)?;
    // Lab hosts have dpkg skip man pages and documents.
    host.run(
        "DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
         -o 'Dpkg::Options::=--path-include=/usr/share/*' /var/tmp/pgha.deb",
    )?;
    let after = host.run(UNITS)?;
    ensure!(before == after, "the package changed the units of {}:\n{before}\nbecame\n{after}", host.name());
    Ok(())
}

fn copy(file: &Path, host: &Host, target: &str, options: &[&str]) -> Result<()> {
    let content = File::open(file).with_context(|| format!("reading {}", file.display()))?;
    // The file has no path on the host, so `install` reads a pipe.
    let script = format!("cat | install {} /dev/stdin {target}", options.join(" "));
    let status = host.command("bash")?.args(["-c", &script]).stdin(content).status()?;
    ensure!(status.success(), "copying {} to {}: {status}", file.display(), host.name());
    Ok(())
}

/// Runs a script in a login shell of the unprivileged user `ops`, and returns its standard output.
fn as_operator(host: &Host, script: &str) -> Result<String> {
    let login = "setpriv --reuid=ops --regid=ops --init-groups --reset-env bash --login -c";
    Ok(host.run(&format!("cd /home/ops && {login} {}", pgha_lab::quote(script)))?)
}
