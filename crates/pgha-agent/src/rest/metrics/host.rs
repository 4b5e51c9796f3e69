//! The metrics of what this member needs from its host: disk space, certificates and the kernel watchdog.

use pgha_core::config::WatchdogMode;

use super::exposition::Exposition;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

pub(super) fn render(out: &mut Exposition, context: &Context, published: &StatusSnapshot) {
    let disks = context.measurements.disks();
    out.gauges(
        "pgha_disk_size_bytes",
        "Size of the file system of the data directory (data), of a separate pg_wal (wal), of a separate tablespace (its path) or, on the primary, of a repository (repo1).",
        "volume",
        disks.iter().map(|disk| (&disk.volume, disk.size_bytes)),
    );
    out.gauges(
        "pgha_disk_available_bytes",
        "Space on that file system that is available.",
        "volume",
        disks.iter().map(|disk| (&disk.volume, disk.available_bytes)),
    );
    let loaded = context.reloadable.current();
    out.gauge(
        "pgha_certificate_expiry_time",
        "When the first of this member's certificates and CAs expires (Unix time); 0 without TLS.",
        Some(loaded.certificates.identity.as_ref().map_or(0, |identity| identity.expiry().as_second())),
    );
    let mode = context.config.watchdog.mode;
    let is_usable = matches!(&*published.watchdog, "ready" | "armed");
    out.gauge(
        "pgha_watchdog_usable",
        "1 if the kernel watchdog is armed or can be armed; absent if it is turned off.",
        (mode != WatchdogMode::Off).then_some(u8::from(is_usable)),
    );
    out.gauge(
        "pgha_watchdog_required",
        "1 if this member is promoted only with a usable watchdog.",
        Some(u8::from(mode == WatchdogMode::Required)),
    );
}
