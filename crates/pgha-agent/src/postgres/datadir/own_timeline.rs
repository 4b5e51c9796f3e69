//! A former primary that nobody tells who leads stays on its own timeline.
//!
//! It may have WAL that nobody received. When Postgres starts it takes the newest timeline of the archive for its target, and compares that
//! with the last checkpoint only (`InitWalRecovery`, xlogrecovery.c). So it replays its own WAL to the end, and goes on in the other timeline at the same
//! position: in the midst of a record, where it stands still for ever, or worse. A standby that runs does compare (`rescanLatestTimeLine`), and the
//! agent does as soon as it knows the leader. Until then `restore_command` finds no history.

use std::io;
use std::path::{Path, PathBuf};

use pgha_core::observation::{Control, ControlState};
use pgha_host::files;

/// While it is there no history is found.
pub(crate) fn file(state_dir: &Path) -> PathBuf {
    state_dir.join("own-timeline")
}

/// Whether a data directory that is about to start has to stay. It does until a leader is known, or its data is a fresh copy, or rewound.
pub(crate) fn must_stay(state_dir: &Path, control: &Control, is_led: bool) -> bool {
    let served = matches!(control.state, ControlState::InProduction | ControlState::Other);
    !is_led && !control.backup_label && (served || file(state_dir).exists())
}

/// From here on it has to stay, or need not.
pub(crate) fn stay(state_dir: &Path, must: bool) -> io::Result<()> {
    if must { files::replace(&file(state_dir), b"") } else { files::remove(&file(state_dir)) }
}
