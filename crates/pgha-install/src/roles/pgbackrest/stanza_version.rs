//! Refuses a repository whose backups are of another major version of PostgreSQL: no member could use them.

use pgha_core::postgres::version::PgVersion;

use super::names::REPOSITORY;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::descriptor::Findings;

/// The WAL directory that the stanza would have with each version.
pub(super) fn wal_directories(cluster: &Cluster) -> [(PgVersion, String); PgVersion::ALL.len()] {
    PgVersion::ALL.map(|version| (version, format!("{REPOSITORY}/archive/{}/{version}-1", cluster.name)))
}

pub(super) fn check(cluster: &Cluster, known: &[(&Host, &Facts)], findings: &mut Findings) {
    for (host, facts) in known.iter().filter(|(host, _)| host.has(Role::Archive)) {
        let found = wal_directories(cluster).into_iter().find(|(_, path)| facts.files.contains_key(path));
        if let Some((version, _)) = found.filter(|(version, _)| *version != cluster.version) {
            findings.refuse(
                host,
                format!("it has backups of PostgreSQL {version}, but the inventory specifies {}", cluster.version),
                format!(
                    "to restore them, set `postgres = {version}`; for a new cluster, move {REPOSITORY}/archive/{name} and \
                     {REPOSITORY}/backup/{name} elsewhere",
                    name = cluster.name
                ),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::FileFact;

    #[test]
    fn backups_of_another_version_are_refused() {
        let hosts = "{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }";
        let cluster = crate::inventory::parse("t", &format!("hosts = [{hosts}]\n[cluster]\nname = \"main\"")).unwrap();
        for (directory, refusals) in [("15-1", 0), ("17-1", 1)] {
            let files = [(format!("{REPOSITORY}/archive/main/{directory}"), FileFact::default())].into();
            let mut findings = Findings::default();
            check(&cluster, &[(&cluster.hosts[0], &Facts { files, ..Facts::default() })], &mut findings);
            assert_eq!(findings.refusals.len(), refusals, "{directory}");
        }
    }
}
