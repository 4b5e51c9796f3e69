//! How the services of a host log to journald.

use crate::resource::File;
use crate::roles::steps::StepBuilder;

/// systemd applies it to every service whose name begins with `pgha-`, at its next start or reload.
pub(crate) const DROP_IN: &str = "/etc/systemd/system/pgha-.service.d/00-pgha-logging.conf";
/// The content of that drop-in.
pub(crate) const NO_RATE_LIMIT: &str =
    include_str!("../../../../../units/systemd/system/pgha-.service.d/00-pgha-logging.conf");

pub(super) fn add(steps: &mut StepBuilder) {
    steps.directory("/etc/systemd/system/pgha-.service.d", 0o755, "root", "root");
    steps.file(File::public(DROP_IN, NO_RATE_LIMIT));
}
