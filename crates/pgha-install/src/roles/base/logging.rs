//! How the services of a host log to journald.

use crate::resource::{Command, File};
use crate::roles::steps::{Phase, StepBuilder};

/// systemd applies it to every service whose name begins with `pgha-`, at its next start or reload.
pub(crate) const DROP_IN: &str = "/etc/systemd/system/pgha-.service.d/00-pgha-logging.conf";
/// The content of that drop-in.
pub(crate) const NO_RATE_LIMIT: &str =
    include_str!("../../../../../units/systemd/system/pgha-.service.d/00-pgha-logging.conf");

const JOURNALD: &str = "systemd-journald.service";
/// Has systemd replace a hung journald within seconds.
const WATCHDOG: &str = "/etc/systemd/system/systemd-journald.service.d/00-pgha.conf";
/// Missing if a run was interrupted between writing the drop-in and the restart.
const RESTARTED: &str = "/var/lib/pgha-install/journald-restarted";

pub(super) fn add(steps: &mut StepBuilder) {
    steps.directory("/etc/systemd/system/pgha-.service.d", 0o755, "root", "root");
    steps.file(File::public(DROP_IN, NO_RATE_LIMIT));
    steps.directory("/etc/systemd/system/systemd-journald.service.d", 0o755, "root", "root");
    steps.file(File::public(
        WATCHDOG,
        include_str!("../../../../../units/systemd/system/systemd-journald.service.d/00-pgha.conf"),
    ));
    steps.add(Phase::Services, restart_journald());
}

/// journald learns its watchdog timeout at startup. systemd keeps the services' log streams open across a restart, but not across
/// a stop, so this is not a `Unit`, which would be stopped when the host is removed.
fn restart_journald() -> Command {
    let script = format!("systemctl restart {JOURNALD} && touch {RESTARTED}");
    let restart = Command::new("journald-watchdog", "shorten journald's watchdog timeout", script, |facts, before| {
        let has_changed = before.changed.contains(&format!("file {WATCHDOG}"));
        facts.runs(JOURNALD) && (has_changed || !facts.files.contains_key(RESTARTED))
    });
    restart.unit(JOURNALD).reads_files([RESTARTED])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::{Facts, FileFact, UnitFact};
    use crate::resource::{Preceding, Resource as _};

    #[test]
    fn journald_is_restarted_once_for_its_drop_in() {
        let (mut facts, mut before) = (Facts::default(), Preceding::default());
        facts.units.insert(JOURNALD.to_owned(), UnitFact { active: "active".to_owned(), ..UnitFact::default() });
        assert!(restart_journald().diff(&facts, &before).is_some(), "a run was interrupted before the restart");
        facts.files.insert(RESTARTED.to_owned(), FileFact::default());
        assert!(restart_journald().diff(&facts, &before).is_none());
        before.changed.insert(format!("file {WATCHDOG}"));
        assert!(restart_journald().diff(&facts, &before).is_some());
    }
}
