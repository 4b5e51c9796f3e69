//! Gives the agent a kernel watchdog, and loads `softdog` if the host has no other.

use pgha_core::config::WatchdogMode;

use crate::resource::{Command, File, Unit};
use crate::roles::blueprint::HostContext;
use crate::roles::steps::{Phase, StepBuilder};

const UDEV: &str = "/etc/udev/rules.d/60-pgha-watchdog.rules";

/// Loads `softdog` at boot if there is no other watchdog.
const WATCHDOG_UNIT: &str = "pgha-watchdog.service";

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) {
    if context.cluster.watchdog == WatchdogMode::Off {
        return;
    }
    steps.file(File::public(UDEV, include_str!("../../../../../units/udev/rules.d/60-pgha-watchdog.rules")));
    steps.add(
        Phase::Prepare,
        Command::new(
            "softdog",
            "load the softdog module (the host has no hardware watchdog)",
            "modprobe softdog",
            |facts, _before| facts.container.is_none() && facts.softdog && facts.watchdogs.is_empty(),
        ),
    );
    steps.add(
        Phase::Prepare,
        Command::new(
            "watchdog",
            "grant the agent access to the watchdog",
            "set -eu; udevadm control --reload; udevadm trigger --action=change --sysname-match='watchdog*'; udevadm settle",
            |facts, before| {
                let closed = facts.watchdogs.values().any(|group| group != "postgres");
                facts.container.is_none() && (closed || before.changed.contains("command softdog"))
            },
        ),
    );
    if context.facts.container.is_none() {
        let text = include_str!("../../../../../units/systemd/system/pgha-watchdog.service");
        steps.file(File::public(format!("/etc/systemd/system/{WATCHDOG_UNIT}"), text));
        steps.add(Phase::Services, Unit::new(WATCHDOG_UNIT));
    }
}
