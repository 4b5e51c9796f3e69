//! The PostgreSQL that the tests run: Debian's default version, or the one in the directory `PGHA_POSTGRES_BIN`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use pgha_core::postgres::version::{PgVersion, major_of_program};

/// The directory of its programs.
pub(crate) fn postgres_bin() -> PathBuf {
    std::env::var_os("PGHA_POSTGRES_BIN").map_or_else(|| PgVersion::DEFAULT.bin_dir(), PathBuf::from)
}

/// Its major version.
pub(crate) fn postgres_version() -> PgVersion {
    static VERSION: LazyLock<PgVersion> = LazyLock::new(|| version_in(&postgres_bin()));
    *VERSION
}

/// The major version of the programs in a directory.
pub(crate) fn version_in(bin: &Path) -> PgVersion {
    let major = major_of_program(&printed(&bin.join("postgres"), "--version"));
    major.expect("postgres prints its version").try_into().unwrap()
}

/// Whether the installed pgBackRest supports it. If not, this prints why the test ends early.
pub(crate) fn has_pgbackrest() -> bool {
    let installed = printed(Path::new("pgbackrest"), "version");
    let mut numbers = installed.split(|char: char| !char.is_ascii_digit()).filter_map(|number| number.parse().ok());
    let is_supported = std::array::from_fn(|_| numbers.next().unwrap_or(0)) >= postgres_version().minimum_pgbackrest();
    if !is_supported {
        eprintln!("SKIPPED: {} does not support PostgreSQL {}", installed.trim(), postgres_version());
    }
    is_supported
}

fn printed(program: &Path, argument: &str) -> String {
    let output = Command::new(program).arg(argument).output();
    String::from_utf8(output.unwrap_or_else(|error| panic!("{}: {error}", program.display())).stdout).unwrap()
}
