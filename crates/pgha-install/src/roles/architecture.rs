//! Refuses a host whose CPU cannot run pgha's binaries.

use super::binaries::{ARCHIVE_AGENT, Programs};
use super::descriptor::Findings;
use crate::host::facts::Facts;
use crate::inventory::model::Host;

pub(super) fn check(host: &Host, facts: &Facts, programs: &Programs, findings: &mut Findings) {
    if let Some(machine) = programs.machine
        && facts.machine != machine
    {
        findings.refuse(
            host,
            format!("the host is {}, but pgha-agent is built for {machine}", facts.machine),
            "build the binaries for the host's architecture and pass their directory with --programs",
        );
    }
}

/// For one that is no member. It needs only `pgha-agent`, so its architecture may differ from the members'.
pub(super) fn check_archive_host(host: &Host, facts: &Facts, programs: &Programs, findings: &mut Findings) {
    let machine = &facts.machine;
    if programs.for_archive_host(machine).is_none() {
        findings.refuse(
            host,
            format!("the host is {machine}, but pgha-agent, which takes the backups, is built for another architecture"),
            format!(
                "build this version's pgha-agent for {machine}, and put it next to pgha-install (or into the directory of \
                 --programs) as {ARCHIVE_AGENT}"
            ),
        );
    }
}
