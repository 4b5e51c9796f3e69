//! Takes the configuration files of a server that pgha does not manage out of effect, in its clone or adopted data directory.
//!
//! The source's own files are either outside its data directory, or name paths and libraries of its host.

use std::io;
use std::path::Path;

use pgha_behavior::settings::parameters::INHERITED;
use pgha_core::config::DataOrigin;
use pgha_host::files;
use pgha_postgres::client::psql;
use pgha_postgres::config::files::{BASE, HEADER};
use pgha_postgres::config::upstream::UpstreamServer;
use pgha_postgres::datadir::line::quote;
use pgha_postgres::system::cancellation::step;

use super::error::JobError;
use crate::context::Context;

/// The source's values of [`INHERITED`], as a configuration file.
pub(super) async fn query(context: &Context, source: &UpstreamServer) -> Result<String, JobError> {
    let commands = INHERITED.map(|name| format!("SHOW {name}"));
    let commands = commands.each_ref().map(String::as_str);
    let rows = psql::run(&context.config, &context.conf.command_source(source), &commands).await?;
    Ok(INHERITED
        .iter()
        .zip(rows.iter().flatten())
        .map(|(name, value)| format!("{name} = {}\n", quote(value)))
        .collect())
}

/// The source's files stay for reference, with the suffix `.source`.
pub(super) fn replace(clone: &Path, settings: &str) -> io::Result<()> {
    for path in ["postgresql.conf", BASE, "pg_hba.conf", "pg_ident.conf"].map(|name| clone.join(name)) {
        if path.exists() {
            std::fs::rename(&path, path.with_added_extension("source"))?;
        }
    }
    files::replace(&clone.join("pg_ident.conf"), b"")?;
    files::replace(&clone.join("postgresql.conf"), settings.as_bytes())
}

/// Runs before any job uses a data directory that may be adopted.
pub(super) async fn adopt(context: &Context) -> Result<(), JobError> {
    if context.reloadable.current().settings.bootstrap.origin != DataOrigin::Existing {
        return Ok(());
    }
    let data_dir = &context.config.postgres.data_dir;
    step(|| set_aside(data_dir)).await.map_err(JobError::file(data_dir))
}

/// It can be repeated after a crash, and does nothing once the agent has written `postgresql.conf`.
fn set_aside(data_dir: &Path) -> io::Result<()> {
    let is_own = |path: &Path| std::fs::read(path).is_ok_and(|text| text.starts_with(HEADER.as_bytes()));
    if !data_dir.join("PG_VERSION").exists() || is_own(&data_dir.join("postgresql.conf")) {
        return Ok(());
    }
    for path in ["postgresql.conf", BASE, "pg_hba.conf"].map(|name| data_dir.join(name)) {
        if path.exists() && !is_own(&path) {
            std::fs::rename(&path, path.with_added_extension("source"))?;
        }
    }
    let ident = data_dir.join("pg_ident.conf");
    if ident.exists() { files::sync_parent(&ident) } else { files::replace(&ident, b"") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adopted_files_are_set_aside_once() {
        let data = tempfile::tempdir().unwrap();
        let read = |name: &str| std::fs::read_to_string(data.path().join(name)).ok();
        let write = |name: &str, text: &str| std::fs::write(data.path().join(name), text).unwrap();
        for name in ["PG_VERSION", "postgresql.conf", BASE, "pg_ident.conf"] {
            write(name, "original");
        }
        for _ in 0..2 {
            set_aside(data.path()).unwrap();
        }
        assert_eq!(read(BASE), None);
        write("postgresql.conf", HEADER);
        write(BASE, "later");
        set_aside(data.path()).unwrap();
        for name in ["postgresql.conf.source", "postgresql.base.conf.source", "pg_ident.conf"] {
            assert_eq!(read(name).unwrap(), "original");
        }
    }

    #[test]
    fn no_file_of_the_source_stays_in_effect() {
        let clone = tempfile::tempdir().unwrap();
        let read = |name: &str| std::fs::read_to_string(clone.path().join(name)).ok();
        std::fs::write(clone.path().join(BASE), "data_directory = '/srv'").unwrap();
        replace(clone.path(), "timezone = 'UTC'").unwrap();
        assert_eq!(read(BASE), None);
        assert_eq!(read("postgresql.base.conf.source").unwrap(), "data_directory = '/srv'");
        assert_eq!(read("postgresql.conf").unwrap(), "timezone = 'UTC'");
        assert_eq!(read("pg_ident.conf").unwrap(), "");
    }
}
