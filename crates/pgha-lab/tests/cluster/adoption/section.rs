//! What all sections share: the check for clones and rewinds, the state of both sides after a failure, and the repair.

use std::{fs, time::UNIX_EPOCH};

use anyhow::{Result, anyhow};
use pgha_lab::release;

use super::case::{Case, Scene};
use super::health::get;
use super::inventory::INVENTORY;
use crate::forbidden_jobs;
use crate::sections::{Section, print};
use crate::site::Site;

pub(crate) type Check = fn(&Scene<'_>) -> Result<String>;

const HOST_STATE: &str = "exec 2>&1
    for unit in patroni postgresql@15-main pgha-agent pgha-postgres; do
        echo $unit: $(systemctl is-active $unit), $(systemctl is-enabled $unit)
    done
    ls -ld /var/lib/postgresql/15/* /var/lib/postgresql/15/*/*.signal
    for data in /var/lib/postgresql/15/*/; do
        echo $data $(/usr/lib/postgresql/15/bin/pg_controldata $data | grep -E 'state:|checkpoint location| TimeLineID')
    done
    journalctl --quiet --output=short-iso-precise --lines=400 --unit=patroni --unit='postgresql@*' --unit='pgha-source*' |
        grep -v 'INFO: no action' | tail --lines=40
    tail --lines=30 /var/log/postgresql/postgresql-15-main.log";
const REPLICATION: &str = "SELECT 'in recovery', pg_is_in_recovery(), current_setting('synchronous_standby_names');
    SELECT 'slot', slot_name, active, restart_lsn, confirmed_flush_lsn FROM pg_replication_slots;
    SELECT 'sends to', client_addr, application_name, state, sync_state, flush_lsn FROM pg_stat_replication;
    SELECT 'receives from', sender_host, slot_name, status, flushed_lsn FROM pg_stat_wal_receiver;";

/// A section during which no member may run the `forbidden` jobs.
pub(crate) fn new(
    case: &'static Case,
    name: &'static str,
    check: Check,
    forbidden: &'static [&'static str],
) -> Section {
    Section::new(name, move |controller| {
        let scene = &Scene { controller, case, section: name };
        let journal = format!("journalctl --unit=pgha-agent --since=@{}", UNIX_EPOCH.elapsed()?.as_secs() + 1);
        let note = check(scene).inspect_err(|_| print_state(scene))?;
        for member in case.members {
            let log = scene.host(member)?.run(&journal)?;
            forbidden_jobs::check(member, &log, forbidden).map_err(|error| anyhow!("{note}; but {error}"))?;
        }
        Ok(note)
    })
}

fn print_state(scene: &Scene<'_>) {
    let inventory = fs::read_to_string(scene.controller.file(INVENTORY)).unwrap_or_default();
    let keys: Vec<_> = inventory.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    print(&format!("\n{INVENTORY}:\n{}", keys.join("\n")));
    for name in scene.case.servers() {
        print(&format!("\nstate of {name}:"));
        let keys = ["code", "reason", "timeline", "position", "site", "findings"];
        let agent = get(scene, name, "/pgha").map(|status| keys.map(|key| format!("{key}={}", status[key])).join(" "));
        let host = scene.host(name).and_then(|host| Ok(host.exec(&release::current().adapt(HOST_STATE))?.stdout));
        for part in [agent, scene.sql(name, REPLICATION), host] {
            print(&part.unwrap_or_else(|error| format!("{error:#}")));
        }
    }
}

/// Boots all hosts that are off. Each section then takes the adoption to the state that it needs.
pub(crate) fn repair(controller: &Site<'_>) -> Result<()> {
    Ok(controller.lab.in_parallel(|host| if host.is_on()? { Ok(()) } else { host.power_on() })?)
}
