//! The tarball, which works wherever it is unpacked.

use std::{env, path::Path};

use anyhow::Result;

use super::version::Version;
use crate::shell;

/// Packs the files below `prefix` into one top directory, and returns the name of the file in `into`.
pub(super) fn build(prefix: &Path, version: &Version, into: &Path) -> Result<String> {
    let directory = format!("pgha-{}-linux-{}", version.text, env::consts::ARCH);
    let name = format!("{directory}.tar.gz");
    let mut tar = shell::command("tar");
    tar.args(["--create", "--format=gnu", "--sort=name", "--owner=root:0", "--group=root:0", "--mode=u=rwX,go=rX,a-s"])
        .arg(format!("--mtime=@{}", version.time))
        // `S` leaves the targets of symbolic links alone.
        .arg(format!(r"--transform=s,^\.,{directory},S"))
        .args(["--use-compress-program=gzip --no-name", "--file"])
        .arg(into.join(&name))
        .arg(".");
    shell::read(tar.current_dir(prefix))?;
    Ok(name)
}
