//! Builds `archive_command` and `restore_command`.

use std::path::Path;

use pgha_core::config::Archive;

use super::files::ConfigFiles;
use super::restore_gate;
use crate::postgres::datadir::synchronous_push;

impl ConfigFiles {
    pub(super) fn archive_command(&self) -> String {
        match &self.config.archive {
            None => String::new(),
            Some(Archive::Pgbackrest { stanza, config }) => {
                format!("{} {} archive-push %p", self.pgbackrest(config, stanza), synchronous_push::option())
            }
            Some(Archive::Directory { path }) => {
                format!("{} archive put {} %p", word(&self.own_binary), word(path))
            }
        }
    }

    /// Whether release ee7ee44 wrote this `archive_command`. A server has it until the upgraded agent reloads it.
    pub(super) fn is_former_archive_command(&self, command: &str) -> bool {
        matches!(&self.config.archive, Some(Archive::Pgbackrest { stanza, config })
            if command == format!("{} archive-push %p", self.pgbackrest(config, stanza)))
    }

    pub(super) fn restore_command(&self) -> String {
        let Some(fetch) = self.fetch("%f", "%p") else { return String::new() };
        // A program that is missing or was killed has not found it: of its own status, above 125, PostgreSQL would end
        // (`RestoreArchivedFile`), on every member in which it is broken.
        format!("{} {fetch} || exit 1", restore_gate::command(&self.config))
    }

    /// The script with which `restore_command` begins.
    pub(super) fn restore_gate(&self) -> String {
        // PostgreSQL does not expand the script's text.
        let fetch = self.fetch("$1", "$2").map(|command| command.replace("%%", "%"));
        restore_gate::script(&self.config, fetch.as_deref().unwrap_or("false"))
    }

    /// Fetches the file `name` to the path `target`; `None` without an archive.
    fn fetch(&self, name: &str, target: &str) -> Option<String> {
        Some(match self.config.archive.as_ref()? {
            Archive::Pgbackrest { stanza, config } => {
                format!("{} archive-get {name} \"{target}\"", self.pgbackrest(config, stanza))
            }
            Archive::Directory { path } => {
                format!("{} archive get {}/{name} {target}", word(&self.own_binary), word(path))
            }
        })
    }

    /// pgBackRest rejects a data directory other than the one in its configuration, so the real path is passed.
    pub(super) fn pgbackrest(&self, config: &Path, stanza: &str) -> String {
        let data_dir = word(&self.config.postgres.data_dir);
        format!("pgbackrest --config={} --stanza={stanza} --pg1-path={data_dir}", word(config))
    }
}

/// A path as one word of a command that PostgreSQL expands and gives to the shell. The data directory can be a link to anywhere.
fn word(path: &Path) -> String {
    let text = path.display().to_string();
    if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte)) {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''").replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_survives_postgres_and_the_shell() {
        for path in ["/srv/data", "/mnt/my disk", "/mnt/it's $(a) \"b\\", "/mnt/100%p"] {
            let expanded =
                word(Path::new(path)).split("%%").map(|part| part.replace("%p", "pg_wal/x")).collect::<Vec<_>>();
            let script = format!("printf %s {}", expanded.join("%"));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, path.as_bytes());
        }
    }
}
