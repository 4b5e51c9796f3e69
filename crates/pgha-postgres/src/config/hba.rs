//! Renders and writes `pg_hba.conf`.

use std::io;

use pgha_core::config::EXPORTER_USER;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::UpgradeStage;
use pgha_core::postgres::hba;
use pgha_preload::environment::CLOSED;

use super::files::{ConfigFiles, HEADER, write_if_changed};

impl ConfigFiles {
    /// Lines of this member's configuration that PostgreSQL would refuse.
    pub fn refused_lines(&self) -> impl Iterator<Item = Finding> + '_ {
        let settings = &self.reloadable.current().settings;
        let refused = settings.hba.iter().filter_map(|line| {
            let why = hba::check(line, self.config.postgres.version).err()?;
            Some(Finding::HbaRefused { line: line.clone(), why: why.to_string() })
        });
        refused.collect::<Vec<_>>().into_iter()
    }

    /// Writes `pg_hba.conf`, and returns whether it has changed.
    pub(super) fn write_hba(&self) -> io::Result<bool> {
        if self.upgrade.stage() == Some(UpgradeStage::Closed) {
            return write_if_changed(&self.data("pg_hba.conf"), &(self.own_hba() + CLOSED));
        }
        self.write_open_hba()
    }

    /// The same with the lines for clients. PostgreSQL ignores a whole file with an invalid line,
    /// so the last valid file stays. If there is none, the file ends before the first invalid line, so that no client
    /// gets in whom that line or a later one would reject.
    pub fn write_open_hba(&self) -> io::Result<bool> {
        let path = self.data("pg_hba.conf");
        let good = |text: &str| text.lines().all(|line| hba::check(line, self.config.postgres.version).is_ok());
        let text = self.hba();
        if good(&text) {
            return write_if_changed(&path, &text);
        }
        if std::fs::read_to_string(&path)
            .is_ok_and(|old| old.starts_with(HEADER) && !old.ends_with(CLOSED) && good(&old))
        {
            return Ok(false);
        }
        let lines = text.lines().take_while(|line| hba::check(line, self.config.postgres.version).is_ok());
        write_if_changed(&path, &lines.flat_map(|line| [line, "\n"]).collect::<String>())
    }

    pub(super) fn hba(&self) -> String {
        let (current, local) = (self.reloadable.current(), format!("local all {}", self.config.postgres.superuser));
        let (lines, mut own) = (&current.settings.hba, self.own_hba());
        // That line admits the agent as well, and would have no effect after the agent's own.
        if lines.first() == Some(&format!("{local} trust")) {
            own = own.replacen(&format!("{local} peer\n"), "", 1);
        }
        own.push_str(&format!("local postgres {EXPORTER_USER} peer\nhost all {EXPORTER_USER} all reject\n"));
        lines.iter().fold(own, |text, line| text + line + "\n")
    }

    /// The lines for the local superuser and the other members.
    fn own_hba(&self) -> String {
        let (postgres, current) = (&self.config.postgres, self.reloadable.current());
        let mut text = format!("{HEADER}local all {} peer\n", postgres.superuser);
        let certified = postgres.tls.as_ref().is_some_and(|tls| tls.required);
        let (kind, more) = if certified { ("hostssl", " clientcert=verify-ca") } else { ("host", "") };
        for network in &current.settings.replication_networks {
            text.push_str(&format!(
                "{kind} replication {replicator} {network} scram-sha-256{more}\n\
                 {kind} postgres {rewinder} {network} scram-sha-256{more}\n",
                replicator = postgres.replication_user,
                rewinder = postgres.rewind_user,
            ));
            if postgres.version.has_failover_slots() {
                // The slot sync worker of a standby opens an ordinary session.
                let replicator = &postgres.replication_user;
                text.push_str(&format!("{kind} postgres {replicator} {network} scram-sha-256{more}\n"));
            }
        }
        text
    }
}
