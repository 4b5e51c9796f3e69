//! Refuses a host whose CPU cannot run pgha's binaries.

use super::binaries::Programs;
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
