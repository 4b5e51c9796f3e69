//! Installs programs that Debian 12 lacks from conda-forge.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::shell;

/// Not in `target`, which the user `postgres` may be unable to read.
pub(super) const CACHE: &str = "/var/cache/pgha-test";

/// Returns the `bin` directory of a package such as `postgresql=18`, and installs it first if `program` is missing there.
pub(super) fn ensure(package: &str, program: &str) -> Result<PathBuf> {
    let prefix = Path::new(CACHE).join(package.replace('=', "-"));
    let bin = prefix.join("bin");
    if !bin.join(program).exists() {
        let micromamba =
            micromamba().with_context(|| format!("installing {package} from conda-forge needs micromamba in PATH"))?;
        let mut create = shell::as_root("sh");
        create.args(["-c", "umask 022; exec \"$@\"", "sh", &micromamba, "create", "--yes", "--quiet"]);
        shell::run(
            create.args(["--override-channels", "--channel=conda-forge", "--prefix"]).arg(&prefix).arg(package),
        )?;
    }
    Ok(bin)
}

/// Its path, if it is installed.
pub(super) fn micromamba() -> Option<String> {
    let path = shell::read(shell::command("sh").args(["-c", "command -v micromamba"])).ok()?;
    Some(path.trim().to_owned())
}
