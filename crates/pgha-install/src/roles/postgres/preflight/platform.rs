//! Checks that a host can run a member: the CPU architecture and the C library.

use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::binaries::Programs;
use crate::roles::descriptor::Findings;

pub(super) fn check_architecture(host: &Host, facts: &Facts, programs: &Programs, findings: &mut Findings) {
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

/// Different glibc versions may collate text differently, so an index built on one member is out of order on another. The same
/// holds for ICU, whose version also changes with the distribution's release.
pub(super) fn check_glibc(cluster: &Cluster, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let mut members = known.iter().filter(|(host, facts)| host.has(Role::Postgres) && !facts.glibc.is_empty());
    let Some((first, base)) = members.next() else { return };
    for (host, facts) in members.filter(|(_, facts)| facts.glibc != base.glibc) {
        let what = format!(
            "it has glibc {}, but {} has {}: collations may differ, which corrupts indexes after a failover",
            facts.glibc, first.name, base.glibc
        );
        if cluster.mixed_glibc {
            findings.remarks.push(format!("{}: {what}", host.name));
        } else {
            let help = "run the same distribution release on all members, or set `mixed_glibc = true` in [postgres] if you use \
             only the \"C\" collation";
            findings.refuse(host, what, help);
        }
    }
}
