//! Gives a clone of a server that pgha does not manage the configuration files that `initdb` would have left.
//!
//! The source's own files are either outside its data directory, or name paths and libraries of its host.

use std::io;
use std::path::Path;

use pgha_host::files;

use super::error::JobError;
use crate::context::Context;
use crate::postgres::client::psql;
use crate::postgres::config::files::BASE;
use crate::postgres::config::line::quote;
use crate::postgres::config::upstream::UpstreamServer;

/// The results of queries depend on these, and they need no locale or library on this host.
const INHERITED: [&str; 4] = ["timezone", "datestyle", "intervalstyle", "default_text_search_config"];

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

#[cfg(test)]
mod tests {
    use super::*;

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
