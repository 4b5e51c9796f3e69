//! A colleague works from a fresh clone of the repository, with only the SSH key.

use std::{fs, io::Write as _, path::Path, process::Stdio};

use anyhow::{Result, ensure};
use pgha_lab::faults::CONVERGED;

use crate::{defaults::scene, site::Site};

/// On the control node, with the installer in `PATH`. `typed` is the standard input.
fn shell(site: &Site<'_>, directory: &Path, script: &str, typed: &str) -> Result<String> {
    let mut shell = site.lab.controller("sh");
    shell.args(["-ec", &format!("exec 2>&1; PATH={}:$PATH; {script}", Site::programs().display())]);
    let mut child = shell.current_dir(directory).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = child.stdin.take();
    input.as_ref().map(|mut input| input.write_all(typed.as_bytes())).transpose()?;
    let output = child.wait_with_output()?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "`{script}` failed:\n{printed}");
    Ok(printed)
}

pub(super) fn fresh_clone(site: &Site<'_>) -> Result<String> {
    let (root, stem) = (tempfile::tempdir()?, site.inventory().with_extension(""));
    let run = |script: &str| shell(site, root.path(), script, "");
    let (stem, key) = (stem.display(), site.lab.identity());
    run(&format!(
        "git init -q one; cd one; for end in toml secrets.toml pki; do cp -a {stem}.$end i.$end; done
         ssh-keygen -y -f {} >i.recipients; pgha-install i.toml
         git add -A; git -c user.name=test -c user.email=test@localhost commit -qm first; git clone -q . ../two",
        key.display()
    ))?;
    let files = run("cd two; git ls-files")?;
    ensure!(files == ".gitignore\ni.recipients\ni.secrets.age\ni.toml\n", "git has:\n{files}");

    run("cd two; pgha-install validate i.toml; pgha-install i.toml --plan --check")?;
    let inventory = root.path().join("two/i.toml");
    let text = fs::read_to_string(&inventory)?;
    fs::write(&inventory, text.replace("\n[postgres]\n", "\n[postgres]\nparameters.work_mem = \"5MB\"\n"))?;
    run("cd two; pgha-install i.toml --yes")?;
    let cluster = scene::cluster(site)?;
    let before = cluster.await_complete(CONVERGED)?.primary;
    let setting = cluster.host(&before)?.run("runuser -u postgres -- psql -XAtc 'SHOW work_mem'")?;
    ensure!(setting.trim() == "5MB", "the change is not applied: {setting}");
    fs::write(&inventory, text)?;
    run("cd two; pgha-install i.toml --yes --rollback")?;

    let settings = run("pgha-install ctl two/i.toml config show")?;
    serde_json::from_str::<serde_json::Value>(&settings)?;
    run("pgha-install ctl two/i.toml no-such-command || test $? = 2")?;
    // `script` supplies a terminal, on which pghactl asks.
    let printed = shell(site, root.path(), "script -qec 'pgha-install ctl two/i.toml switchover' /dev/null", "y\n")?;
    ensure!(printed.contains("[y/N]") && !printed.contains("-- pgha-install --"), "the terminal shows:\n{printed}");
    ensure!(cluster.await_complete(CONVERGED)?.primary != before, "no switchover:\n{printed}");
    Ok(String::new())
}
