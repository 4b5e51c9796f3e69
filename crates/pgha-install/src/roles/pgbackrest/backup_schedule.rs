//! Scheduled backups and archive checks on the repository host, and the first backup.
//!
//! The times are in `units/systemd/system/pgha-backup.timer` and `pgha-archive-check.timer`. The script `units/lib/backup`
//! chooses the backup type.

use serde_json::json;

use super::names::BACKUP_TIMER;
use super::repository::newest_backup;
use crate::resource::{Command, File, Unit};
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::{RenderError, Template};

static BACKUP_SERVICE: Template =
    Template::new("pgha-backup.service", include_str!("../../../templates/pgha-backup.service.tera"));
static ARCHIVE_CHECK_SERVICE: Template =
    Template::new("pgha-archive-check.service", include_str!("../../../templates/pgha-archive-check.service.tera"));

const BACKUP: &str = "pgha-backup.service";
const CHECK: &str = "pgha-archive-check.service";
const CHECK_TIMER: &str = "pgha-archive-check.timer";

pub(super) fn add(stanza: &str, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let unit_file = |name: &str, text: &str| File::public(format!("/etc/systemd/system/{name}"), text);
    let values = json!({ "stanza": stanza });
    steps.file(unit_file(BACKUP, &BACKUP_SERVICE.render(&values)?));
    steps.directory("/usr/local/lib/pgha", 0o755, "root", "root");
    for (path, script) in [
        ("/usr/local/lib/pgha/backup", include_str!("../../../../../units/lib/backup")),
        ("/usr/local/lib/pgha/archive-check", include_str!("../../../../../units/lib/archive-check")),
    ] {
        steps.file(File::public(path, script).owned(0o755, "root", "root"));
    }
    steps.file(unit_file(CHECK, &ARCHIVE_CHECK_SERVICE.render(&values)?));
    steps.file(unit_file(CHECK_TIMER, include_str!("../../../../../units/systemd/system/pgha-archive-check.timer")));
    steps.file(unit_file(BACKUP_TIMER, include_str!("../../../../../units/systemd/system/pgha-backup.timer")));
    steps.add(Phase::Cluster, Unit::new(BACKUP_TIMER));
    steps.add(Phase::Cluster, Unit::new(CHECK_TIMER));
    first_backup(stanza, steps);
    Ok(())
}

fn first_backup(stanza: &str, steps: &mut StepBuilder) {
    let newest = newest_backup(stanza);
    let looked_at = newest.clone();
    steps.add(
        Phase::Cluster,
        Command::new(
            "first-backup",
            "start the first full backup (it continues in the background)",
            format!("systemctl start --no-block {BACKUP}"),
            move |facts, _before| {
                let running = facts.units.get(BACKUP).is_some_and(|unit| unit.active == "activating");
                !running && !facts.files.contains_key(&newest)
            },
        )
        .reads_files([looked_at])
        .unit(BACKUP),
    );
}
