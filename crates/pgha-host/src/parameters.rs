//! The parameters of the installed PostgreSQL, for when no server runs that could list them.

use std::path::Path;
use std::process::{Command, Stdio};

use pgha_core::config::Postgres;
use pgha_core::postgres::parameters::Catalog;

/// The built-in catalog, and those of `names` that only the installed program knows: minor releases add parameters.
pub fn catalog<'a>(postgres: &Postgres, names: impl IntoIterator<Item = &'a String>) -> Catalog {
    let mut catalog = Catalog::built_in(postgres.version);
    for name in names {
        if catalog.lacks(name) && is_known(&postgres.bin_dir, name) {
            catalog.add(name);
        }
    }
    catalog
}

/// `--describe-config` would omit parameters that are not in the sample configuration. `-C` needs no data directory.
fn is_known(bin_dir: &Path, name: &str) -> bool {
    let mut command = Command::new(bin_dir.join("postgres"));
    command.args(["-C", name, "-D", "/", "--config-file=/dev/null"]).current_dir("/");
    command.stdin(Stdio::null()).output().is_ok_and(|output| output.status.success())
}
