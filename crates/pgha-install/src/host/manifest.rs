//! The manifest of a host: whose it is, and what was put there, so that a later run knows what may go.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::credentials::secrets::Secrets;
use crate::engine::legacy::LegacyAccess;
use crate::host::facts::Facts;
use crate::host::operation::Operation;
use crate::inventory::model::Cluster;
use crate::resource::{Change, ChangeKind, Danger};

/// What the installer keeps on a host, the manifest with it.
pub(crate) const DIRECTORY: &str = "/var/lib/pgha-install";
/// What a run means to put there, written down before it begins.
pub(crate) const BEGUN: &str = "/var/lib/pgha-install/begun.json";
/// Where it is kept.
pub const PATH: &str = "/var/lib/pgha-install/manifest.json";

/// Says that the installer has paused the cluster, and not a person.
pub(crate) const PAUSED: &str = "/var/lib/pgha-install/paused";

/// What is written on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The installation that manages the host: an id made once, with the cluster's passwords.
    pub installation: String,
    /// Name of the cluster.
    pub cluster: String,
    /// Every resource, with what tells its state from another: the checksum of a file.
    pub resources: BTreeMap<String, String>,
    /// What the cluster has kept since its upgrade from format 1.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub legacy_access: BTreeSet<LegacyAccess>,
    /// The revision of the stored defaults that the cluster has been migrated to.
    #[serde(default)]
    pub defaults: u32,
}

impl Manifest {
    /// The manifest of a host with these resources.
    pub fn new(
        cluster: &Cluster,
        secrets: &Secrets,
        resources: BTreeMap<String, String>,
        legacy_access: BTreeSet<LegacyAccess>,
        defaults: u32,
    ) -> Self {
        let (installation, cluster) = (secrets.installation().to_owned(), cluster.name.to_string());
        Self { installation, cluster, resources, legacy_access, defaults }
    }

    /// With what stays on the host whether anybody wants it or not, for the day on which the host leaves the cluster.
    #[must_use]
    pub fn remembering(mut self, before: &[Self]) -> Self {
        let lasts = |id: &str| id.starts_with("mask ") || id.starts_with("directory ");
        for (id, sum) in before.iter().flat_map(|before| &before.resources).filter(|(id, _)| lasts(id)) {
            self.resources.entry(id.clone()).or_insert_with(|| sum.clone());
        }
        self
    }

    /// The one that is on a host. What cannot be read is none: the next run writes it anew.
    pub fn of(facts: &Facts) -> Option<Self> {
        serde_json::from_str(facts.files.get(PATH)?.text.as_ref()?).ok()
    }

    /// Whether a run has left a unit of this name there.
    pub(crate) fn has_unit(&self, unit: &str) -> bool {
        self.resources.contains_key(&format!("unit {unit}"))
    }

    /// Everything that may be on a host: what runs have finished, and what one has begun.
    pub(crate) fn all_of(facts: &Facts) -> Vec<Self> {
        Self::of(facts).into_iter().chain(Self::begun(facts)).collect()
    }

    /// What a run has begun that was broken off.
    pub(crate) fn begun(facts: &Facts) -> Option<Self> {
        serde_json::from_str(facts.files.get(BEGUN)?.text.as_ref()?).ok()
    }

    /// Its text.
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// What takes away that the host has and `wanted` has not: units first, then files. Data, packages and users stay.
    pub fn leftovers(&self, wanted: &Self) -> Vec<(String, Change)> {
        let gone = || self.resources.iter().filter(|(id, _)| !wanted.resources.contains_key(*id));
        let units = gone().filter_map(|(id, _)| {
            let unit = id.strip_prefix("unit ")?.to_owned();
            let danger = Danger::Disturbance(format!(
                "{unit} will be stopped and disabled: the inventory no longer needs it on this host"
            ));
            Some((id.clone(), Change::new(ChangeKind::Remove, Operation::StopUnit { unit }).endangers(Some(danger))))
        });
        let files = gone().filter_map(|(id, sum)| {
            let path = id.strip_prefix("file ")?.to_owned();
            Some((id.clone(), Change::new(ChangeKind::Remove, Operation::RemoveFile { path, sum: sum.clone() })))
        });
        units.chain(files).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_wants_any_more_goes_and_data_stays() {
        let manifest = |ids: &[&str]| Manifest {
            installation: "x".to_owned(),
            cluster: "main".to_owned(),
            resources: ids.iter().map(|id| ((*id).to_owned(), "sum".to_owned())).collect(),
            legacy_access: BTreeSet::new(),
            defaults: 0,
        };
        let before =
            manifest(&["directory /data", "file /etc/a", "file /etc/b", "packages", "unit a.service", "user u"]);
        let leftovers = before.leftovers(&manifest(&["file /etc/b"]));
        let summaries: Vec<&str> = leftovers.iter().map(|(_, change)| change.summary.as_str()).collect();
        assert_eq!(summaries, ["stop and disable a.service", "remove /etc/a"]);
        assert_eq!(serde_json::from_str::<Manifest>(&before.text()).unwrap(), before);
    }
}
