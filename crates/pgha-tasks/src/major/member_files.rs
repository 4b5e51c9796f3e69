//! Carries a member's own files, such as `postgresql.auto.conf` and `pg_ident.conf`, over to another version.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::Path;

use pgha_core::postgres::parameters::Catalog;
use pgha_core::postgres::version::PgVersion;
use pgha_core::upgrade::UpgradeState;
use pgha_host::files;
use pgha_postgres::config::files::{BASE, HEADER};
use pgha_postgres::datadir::line::setting_in;
use pgha_postgres::datadir::own_files::is_own;
use pgha_postgres::system::file::{at, found};

use super::layout::{self, FOR_WARM_UP, WARNINGS};

/// They describe the cluster that is left behind.
const OBSOLETE: [&str; 4] = ["autoprewarm.blocks", "current_logfiles", "lost+found", WARNINGS];

/// Replaces the configuration from `initdb` with the member's. The first start adds the cluster's settings.
pub(super) fn configure(state: &UpgradeState) -> io::Result<()> {
    let new = layout::data(&state.to);
    carry(&layout::data(&state.from), &new, state.from.identity.version, state.to.identity.version)?;
    let main = new.join("postgresql.conf");
    fs::write(&main, format!("{HEADER}include_if_exists '{BASE}'\n")).map_err(at(&main))
}

/// Leaves `source` unchanged, and does not sync.
pub(super) fn carry(source: &Path, target: &Path, from: PgVersion, to: PgVersion) -> io::Result<()> {
    let Some(entries) = found(fs::read_dir(source)).map_err(at(source))? else { return Ok(()) };
    let carrier = Carrier { from: Catalog::built_in(from), to: Catalog::built_in(to) };
    DirBuilder::new().recursive(true).mode(0o700).create(target).map_err(at(target))?;
    for entry in entries {
        let entry = entry?;
        let (name, path) = (entry.file_name(), entry.path());
        if is_own(&name, entry.file_type()?.is_dir()) && !OBSOLETE.iter().chain(&FOR_WARM_UP).any(|it| name == *it) {
            carrier.carry(&path, &target.join(name)).map_err(at(&path))?;
        }
    }
    Ok(())
}

struct Carrier {
    from: Catalog,
    to: Catalog,
}

impl Carrier {
    fn carry(&self, source: &Path, target: &Path) -> io::Result<()> {
        let metadata = source.symlink_metadata()?;
        files::remove(target)?;
        if metadata.is_symlink() {
            symlink(fs::read_link(source)?, target)
        } else if metadata.is_dir() {
            DirBuilder::new().mode(0o700).create(target)?;
            fs::read_dir(source)?
                .try_for_each(|it| it.and_then(|it| self.carry(&it.path(), &target.join(it.file_name()))))
        } else if !metadata.is_file() {
            Ok(())
        } else if source.extension().is_some_and(|it| it == "conf") {
            fs::write(target, self.supported(&fs::read(source)?))?;
            fs::set_permissions(target, metadata.permissions())
        } else {
            // Logs can be large. Another user's file cannot be linked (`fs.protected_hardlinks`).
            fs::hard_link(source, target).or_else(|_| fs::copy(source, target).map(drop))
        }
    }

    fn supported(&self, text: &[u8]) -> Vec<u8> {
        let is_supported = |line: &&[u8]| {
            let setting = setting_in(&String::from_utf8_lossy(line));
            let is_removed = self.from.has(&setting) && !self.to.has(&setting);
            if is_removed {
                tracing::warn!(setting, "omitting a parameter that PostgreSQL {} does not have", self.to.version());
            }
            !is_removed
        };
        text.split_inclusive(|byte| *byte == b'\n').filter(is_supported).collect::<Vec<_>>().concat()
    }
}
