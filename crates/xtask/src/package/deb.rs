//! The Debian package. It has no maintainer scripts and no units, so installing it starts and restarts nothing.

use std::path::Path;

use anyhow::{Context, Result};

use super::{
    tree::{self, LIBRARY},
    version::Version,
};
use crate::{shell, stage::PROGRAMS};

/// Packs `root`, whose parent is a scratch directory, and returns the name of the file in `into`.
pub(super) fn build(root: &Path, version: &Version, into: &Path) -> Result<String> {
    let architecture = shell::read(shell::command("dpkg").arg("--print-architecture"))?.trim().to_owned();
    let control = format!(
        "Package: pgha
Version: {version}
Architecture: {architecture}
Maintainer: The pgha authors
Installed-Size: {size}
Depends: {libraries}
Recommends: openssh-client
Suggests: age, postgresql-client
Section: database
Priority: optional
Description: installer and agent for highly available PostgreSQL
 pgha-install sets up PostgreSQL, ZooKeeper, HAProxy and pgBackRest on plain
 hosts over SSH, and copies pgha's failover agent to them.
 .
 This package is for the control node. It starts no service, and upgrading it
 changes no cluster until pgha-install is run.
",
        version = version.text,
        size = size_in_kib(root)?,
        libraries = libraries(root)?,
    );
    tree::write(&root.join("DEBIAN/control"), control)?;
    // The modes must not depend on the umask.
    shell::read(shell::command("chmod").args(["--recursive", "u=rwX,go=rX,a-s"]).arg(root))?;
    let name = format!("pgha_{}_{architecture}.deb", version.text);
    let mut dpkg = shell::command("dpkg-deb");
    dpkg.env("SOURCE_DATE_EPOCH", version.time.to_string()).args(["--root-owner-group", "-Zgzip", "-z6", "--build"]);
    shell::read(dpkg.arg(root).arg(into.join(&name)))?;
    Ok(name)
}

/// The packages of the shared libraries, in the oldest versions that have all symbols that the programs use.
fn libraries(root: &Path) -> Result<String> {
    // dpkg-shlibdeps runs only in a source package.
    let source = root.with_file_name("source");
    tree::write(&source.join("debian/control"), "Source: pgha\n")?;
    let programs = PROGRAMS.map(|name| root.join("usr").join(LIBRARY).join(name));
    let output = shell::read(shell::command("dpkg-shlibdeps").arg("-O").args(programs).current_dir(source))?;
    let libraries = output.trim().strip_prefix("shlibs:Depends=");
    libraries.map(str::to_owned).with_context(|| format!("dpkg-shlibdeps printed {output:?}"))
}

/// Unlike `du`, it does not depend on the file system.
fn size_in_kib(root: &Path) -> Result<u64> {
    let sizes = shell::read(shell::command("find").arg(root).args(["-type", "f", "-printf", "%s\\n"]))?;
    sizes.lines().map(|size| Ok(size.parse::<u64>()?.div_ceil(1024))).sum()
}
