//! The files of the package and the tarball, below `/usr` or any other prefix.
//!
//! The installer distributes the programs in its own directory, so all four are in `lib/pgha`. Only those for operators
//! are linked into `bin`. The installer uses `/usr/local` on the hosts, so the package can be installed on one of them.

use std::{fs, os::unix::fs::symlink, path::Path};

use anyhow::{Context, Result};

use super::copyright;
use crate::{shell, stage::PROGRAMS};

/// The directory of the programs.
pub(super) const LIBRARY: &str = "lib/pgha";

const COMMANDS: [&str; 2] = ["pgha-install", "pghactl"];

/// They keep their paths, so that the links between them work.
const DOCUMENTS: [&str; 10] = [
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "docs",
    "inventory/second-site.toml",
    "inventory/three-node.toml",
    "inventory/two-node.toml",
    "vagrant/README.md",
];

pub(super) fn create(programs: &Path, prefix: &Path) -> Result<()> {
    for name in PROGRAMS {
        let mut install = shell::command("install");
        shell::read(install.arg("-D").arg(programs.join(name)).arg(prefix.join(LIBRARY).join(name)))?;
    }
    fs::create_dir(prefix.join("bin"))?;
    let (share, man) = (prefix.join("share"), prefix.join("share/man/man1"));
    for name in COMMANDS {
        let command = prefix.join("bin").join(name);
        symlink(format!("../{LIBRARY}/{name}"), &command)?;
        shell::read(shell::command(&command).arg("man").arg(&man))?;
        for (language, path) in [
            ("bash", format!("bash-completion/completions/{name}")),
            ("zsh", format!("zsh/vendor-completions/_{name}")),
            ("fish", format!("fish/vendor_completions.d/{name}.fish")),
        ] {
            write(&share.join(path), shell::read(shell::command(&command).args(["completions", language]))?)?;
        }
    }
    shell::read(shell::command("gzip").args(["--best", "--no-name", "--recursive"]).arg(man))?;
    let schema = shell::read(shell::command(prefix.join("bin/pgha-install")).arg("schema"))?;
    write(&share.join("pgha/inventory.schema.json"), schema)?;
    let documents = share.join("doc/pgha");
    write(&documents.join("copyright"), copyright::text()?)?;
    shell::read(shell::command("cp").args(["--recursive", "--parents"]).args(DOCUMENTS).arg(&documents))?;
    Ok(symlink("inventory", documents.join("examples"))?)
}

/// Writes a file, and creates its directory.
pub(super) fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, content));
    written.with_context(|| format!("writing {}", path.display()))
}
