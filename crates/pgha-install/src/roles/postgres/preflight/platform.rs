//! Checks that all members have the same C library.

use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, Host};

use crate::host::facts::Facts;
use crate::roles::descriptor::Findings;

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
             only the \"C\" collation; to change the release, use a standby cluster (docs/guides/major-upgrade.md)";
            findings.refuse(host, what, help);
        }
    }
}
