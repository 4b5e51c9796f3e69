//! Unpacks programs of Debian 13 that conda-forge lacks.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use pgha_lab::release::Debian;

use crate::{packages, shell, test::conda::CACHE};

/// Takes an apt source, the target directory and the packages. apt gets its own package lists, so that this machine's stay unchanged.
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
    target=$2
    shift 2
    private_apt download "$@"
    for package in *.deb; do dpkg-deb --extract "$package" root; done
    mv --no-target-directory root "$target"
    rm -rf "$work"
"#;

/// Takes the directory of the unpacked packages, and the program. A wrapper would not do, because HAProxy executes itself at a reload.
const RELINK: &str = r#"
    libraries=$(echo "$1"/usr/lib/*-linux-gnu)
    patchelf --set-interpreter "$libraries"/ld-linux-* --force-rpath --set-rpath "$libraries" \
        --output "$1/$2" "$1/usr/sbin/$2"
"#;
/// HAProxy and its libraries.
const HAPROXY: &str = "haproxy libc6 libcrypt1 libgcc-s1 libjemalloc2 liblua5.4-0 libopentracing-c-wrapper0t64 \
                       libopentracing1 libpcre2-8-0 libssl3t64 libstdc++6 libzstd1 zlib1g";
/// PgBouncer and its libraries.
const PGBOUNCER: &str = "pgbouncer libaudit1 libc6 libcap-ng0 libcap2 libcares2 libevent-2.1-7t64 libpam0g libssl3t64 \
                         libsystemd0 libzstd1 zlib1g";

/// Returns the directory of the binary. Debian 12's pgBackRest supports no PostgreSQL after 15.
pub(super) fn pgbackrest() -> Result<PathBuf> {
    // The binary runs with Debian 12's libraries. Only this one is not a dependency of Debian 12's pgBackRest.
    packages::ensure(&["libssh2-1"])?;
    Ok(unpack("pgbackrest", "pgbackrest")?.join("usr/bin"))
}

pub(super) fn haproxy() -> Result<PathBuf> {
    relinked("haproxy", HAPROXY)
}

pub(super) fn pgbouncer() -> Result<PathBuf> {
    relinked("pgbouncer", PGBOUNCER)
}

/// Returns the binary, which runs with the libraries of Debian 13.
fn relinked(program: &str, packages: &str) -> Result<PathBuf> {
    packages::ensure(&["patchelf"])?;
    let root = unpack(program, packages)?;
    shell::run(shell::as_root("sh").args(["-euc", RELINK, "sh"]).arg(&root).arg(program))?;
    Ok(root.join(program))
}

/// Downloads the packages unless the cache has them.
fn unpack(name: &str, packages: &str) -> Result<PathBuf> {
    let codename = Debian::Trixie.codename();
    let root = Path::new(CACHE).join(format!("{name}-{codename}"));
    if !root.exists() {
        let source = format!("deb {} {codename} main", mirror()?);
        shell::run(shell::as_root("sh").args(["-euc", UNPACK, "sh", &source]).arg(&root).args(packages.split(' ')))?;
    }
    Ok(root)
}

/// This machine's Debian mirror, which is expected to serve Debian 13 too.
fn mirror() -> Result<String> {
    let codename = format!("Codename: {}", Debian::Bookworm.codename());
    let mut apt = shell::command("apt-get");
    let mirrors = shell::read(apt.args(["indextargets", "--format=$(REPO_URI)", "Origin: Debian", &codename]))?;
    let mirror = mirrors.lines().next().context("apt knows no Debian mirror; add one and run apt-get update")?;
    Ok(mirror.to_owned())
}
