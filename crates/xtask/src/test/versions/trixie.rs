//! Unpacks Debian 13's pgBackRest. That of Debian 12 supports no PostgreSQL after 15, and conda-forge has none.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use pgha_lab::release::Debian;

use crate::{packages, shell, test::conda::CACHE};

/// Takes an apt source and the target directory. apt gets its own package lists, so that this machine's stay unchanged.
/// The directory is renamed last, so that an interrupted run leaves no partial binary.
const UNPACK: &str = r#"
    umask 022
    work=$2.partial
    rm -rf "$work"
    mkdir -p "$work/lists/partial"
    cd "$work"
    chown _apt .
    echo "$1" >sources.list
    private_apt() {
        apt-get --quiet=2 -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- \
            -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o Dir::State::status=/dev/null "$@"
    }
    private_apt update --error-on=any
    private_apt download pgbackrest
    dpkg-deb --extract pgbackrest_*.deb root
    mv --no-target-directory root "$2"
    rm -rf "$work"
"#;

/// Returns the directory of the binary, and downloads it first if the cache lacks it.
pub(super) fn ensure() -> Result<PathBuf> {
    // The binary runs with Debian 12's libraries. Only this one is not a dependency of Debian 12's pgBackRest.
    packages::ensure(&["libssh2-1"])?;
    let codename = Debian::Trixie.codename();
    let root = Path::new(CACHE).join(format!("pgbackrest-{codename}"));
    if !root.exists() {
        let source = format!("deb {} {codename} main", mirror()?);
        shell::run(shell::as_root("sh").args(["-euc", UNPACK, "sh", &source]).arg(&root))?;
    }
    Ok(root.join("usr/bin"))
}

/// This machine's Debian mirror, which is expected to serve Debian 13 too.
fn mirror() -> Result<String> {
    let codename = format!("Codename: {}", Debian::Bookworm.codename());
    let mut apt = shell::command("apt-get");
    let mirrors = shell::read(apt.args(["indextargets", "--format=$(REPO_URI)", "Origin: Debian", &codename]))?;
    let mirror = mirrors.lines().next().context("apt knows no Debian mirror; add one and run apt-get update")?;
    Ok(mirror.to_owned())
}
