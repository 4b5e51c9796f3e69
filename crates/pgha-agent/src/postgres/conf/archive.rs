//! The commands that bring WAL into the archive, and back.

use std::path::Path;

use pgha_core::config::Archive;

use super::Conf;
use crate::postgres::restore_gate;

impl Conf {
    pub(super) fn archive_command(&self) -> String {
        match &self.config.archive {
            None => String::new(),
            Some(Archive::Pgbackrest { stanza, config }) => {
                format!("{} archive-push %p", self.pgbackrest(config, stanza))
            }
            Some(Archive::Directory { path }) => {
                format!("{} archive put {} %p", self.own_binary.display(), path.display())
            }
        }
    }

    pub(super) fn restore_command(&self) -> String {
        let fetch = match &self.config.archive {
            None => return String::new(),
            Some(Archive::Pgbackrest { stanza, config }) => {
                format!("{} archive-get %f \"%p\"", self.pgbackrest(config, stanza))
            }
            Some(Archive::Directory { path }) => {
                format!("{} archive get {}/%f %p", self.own_binary.display(), path.display())
            }
        };
        // A program that is missing or was killed has not found it: of its own status, above 125, Postgres would end
        // (`RestoreArchivedFile`), on every member in which it is broken.
        format!("{} {fetch} || exit 1", restore_gate::command(&self.config))
    }

    /// It refuses to work for a Postgres that is elsewhere than its own configuration says.
    pub(super) fn pgbackrest(&self, config: &Path, stanza: &str) -> String {
        let data_dir = self.config.postgres.data_dir.display();
        format!("pgbackrest --config={} --stanza={stanza} --pg1-path={data_dir}", config.display())
    }
}
