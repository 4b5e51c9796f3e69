//! Plans the changes on one host by comparing its resources and its manifest with its facts.

use std::collections::BTreeMap;

use pgha_inventory::model::Host;
use serde::Serialize;

use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::host::manifest::{self, Manifest};
use crate::host::operation::{Access, Operation, WriteFile};
use crate::resource::{Change, ChangeKind, Danger, Preceding};
use crate::roles::base::firewall;
use crate::roles::cluster_settings::defaults;
use crate::roles::descriptor::StopOrder;
use crate::roles::template::RenderError;
use crate::roles::{Blueprint, Phase, migration, registry};

/// The changes on one host.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct HostPlan {
    /// Name of the host.
    pub host: String,
    /// In order.
    pub items: Vec<Item>,
    /// Writes the new manifest at the end, if it differs. It does not count as a change.
    #[serde(skip)]
    pub manifest: Option<Change>,
    /// Records the new manifest before the first change, so that a later run knows what an interrupted one may have left.
    #[serde(skip)]
    pub begun: Option<Change>,
}

/// The change of one resource.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct Item {
    /// The phase in which it is applied.
    pub phase: Phase,
    /// The resource's ID.
    pub id: String,
    /// The difference, and the operation that resolves it.
    #[serde(flatten)]
    pub change: Change,
}

impl HostPlan {
    /// Compares the desired state of a host with its facts.
    pub fn make(blueprint: &Blueprint, host: &Host, all: &BTreeMap<String, Facts>) -> Result<Self, RenderError> {
        let unknown = Facts::default();
        let facts = all.get(host.name.as_str()).unwrap_or(&unknown);
        let steps = blueprint.steps(host, all)?;
        let resources = steps.iter().map(|step| (step.resource.id(), step.resource.digest())).collect();
        let installed = Manifest::of(facts);
        let revision = defaults::revision(&blueprint.cluster, all);
        let wanted = Manifest::new(&blueprint.cluster, &blueprint.secrets, resources, revision)
            .remembering(&Manifest::all_of(facts));
        let mut before = Preceding::default();
        let mut items = Vec::new();
        let mut plan = |phase, id: String, change, before: &mut Preceding| {
            before.changed.insert(id.clone());
            items.push(Item { phase, id, change });
        };
        // An interrupted run may have left resources that are not in the manifest.
        let begun = Manifest::begun(facts).filter(|begun| installed.as_ref() != Some(begun));
        let known = |id: &str| {
            let sum = |of: &Option<Manifest>| of.as_ref().and_then(|of| of.resources.get(id).cloned());
            sum(&installed) == sum(&begun)
        };
        let unfinished = begun.iter().flat_map(|begun| leftovers(begun, &wanted)).filter(|(id, _)| !known(id));
        let leftovers = installed.iter().flat_map(|installed| leftovers(installed, &wanted)).chain(unfinished);
        if installed.as_ref().is_some_and(|installed| loses_late_service(installed, &wanted)) {
            // Such a service keeps running, with its files, until the last phase.
            let reload = ("systemd".to_owned(), Change::new(ChangeKind::Update, Operation::ReloadSystemd));
            for (id, change) in leftovers.chain([reload]) {
                plan(Phase::Cluster, id, change, &mut Preceding::default());
            }
        } else {
            for (id, change) in leftovers {
                // A running unit may call a program until its own phase. A migration stops the cluster instead.
                let is_late = is_program(&id) && !migration::is_needed(&blueprint.cluster, all);
                plan(if is_late { Phase::Cluster } else { Phase::Prepare }, id, change, &mut before);
            }
        }
        for step in steps {
            let id = step.resource.id();
            if let Some(change) = step.resource.diff(facts, &before) {
                plan(step.phase, id.clone(), change, &mut before);
            }
            before.digests.insert(id, step.resource.digest());
        }
        // This run may be interrupted too, before it has removed what an earlier one has left.
        let mut intended = wanted.clone();
        for (id, sum) in begun.iter().flat_map(|begun| &begun.resources).filter(|(id, _)| !known(id)) {
            intended.resources.entry(id.clone()).or_insert_with(|| sum.clone());
        }
        let differs = installed.as_ref() != Some(&wanted);
        let manifest = differs.then(|| write_manifest(manifest::PATH, &wanted));
        let begun = differs.then(|| write_manifest(manifest::BEGUN, &intended));
        Ok(Self { host: host.name.to_string(), items, manifest, begun })
    }

    /// The items of one phase.
    pub fn in_phase(&self, phase: Phase) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(move |item| item.phase == phase)
    }

    /// Whether the last phase removes something. Until then the host needs its old manifest, which alone lists that.
    pub fn has_late_removals(&self) -> bool {
        self.in_phase(Phase::Cluster).any(|item| item.change.kind == ChangeKind::Remove)
    }

    /// The changes that load new rules into pgha's own firewall, if that is running.
    pub(crate) fn firewall_update(&self) -> Vec<&Item> {
        let is_update =
            |it: &&Item| firewall::RESOURCES.contains(&it.id.as_str()) && it.change.kind == ChangeKind::Update;
        let items: Vec<&Item> = self.items.iter().filter(is_update).collect();
        if items.len() == firewall::RESOURCES.len() { items } else { Vec::new() }
    }

    /// Whether a firewall of the host may drop connections that it admits after the run.
    pub(crate) fn opens_firewall(&self) -> bool {
        self.in_phase(Phase::Firewall).next().is_some() || !self.firewall_update().is_empty()
    }

    /// Whether it interrupts a running service, or may harm one.
    pub fn interrupts(&self) -> bool {
        self.items.iter().any(|item| item.change.kind == ChangeKind::Restart || item.change.is_rolling)
    }
}

/// Whether the host loses a service that the other hosts depend on until they are reconfigured.
fn loses_late_service(installed: &Manifest, wanted: &Manifest) -> bool {
    registry::services()
        .any(|it| it.stop == StopOrder::Last && installed.has_unit(it.unit) && !wanted.has_unit(it.unit))
}

fn is_program(id: &str) -> bool {
    id.strip_prefix("file /usr/local/lib/pgha/").is_some_and(|name| !name.contains('/'))
}

/// Removes what `installed` has and `wanted` lacks: units first, then files. Data, packages and users stay.
fn leftovers(installed: &Manifest, wanted: &Manifest) -> Vec<(String, Change)> {
    let gone = || installed.resources.iter().filter(|(id, _)| !wanted.resources.contains_key(*id));
    let units = gone().filter_map(|(id, _)| {
        let unit = id.strip_prefix("unit ")?.to_owned();
        let danger = Danger::Disturbance(format!(
            "{unit} will be stopped and disabled: the inventory no longer needs it on this host"
        ));
        Some((id.clone(), Change::new(ChangeKind::Remove, Operation::StopUnit { unit }).with_danger(Some(danger))))
    });
    let files = gone().filter_map(|(id, sum)| {
        let path = id.strip_prefix("file ")?.to_owned();
        Some((id.clone(), Change::new(ChangeKind::Remove, Operation::RemoveFile { path, sum: sum.clone() })))
    });
    let stops_first = |id: &str| {
        registry::services().any(|it| it.stop == StopOrder::First && id.strip_prefix("unit ") == Some(it.unit))
    };
    let (first, others): (Vec<_>, Vec<_>) = units.partition(|(id, _)| stops_first(id));
    first.into_iter().chain(others).chain(files).collect()
}

fn write_manifest(path: &str, manifest: &Manifest) -> Change {
    let file = WriteFile {
        path: path.to_owned(),
        content: Content::new(manifest.text().into_bytes()),
        access: Access::new(0o600, "root", "root"),
        check: None,
        keep_old: false,
    };
    Change::new(ChangeKind::Update, Operation::WriteFile(file))
}

#[cfg(test)]
mod tests {
    use pgha_core::postgres::version::PgVersion;

    use super::*;

    #[test]
    fn obsolete_units_and_files_are_removed_and_data_stays() {
        let manifest = |ids: &[&str]| Manifest {
            installation: "x".to_owned(),
            cluster: "main".to_owned(),
            resources: ids.iter().map(|id| ((*id).to_owned(), "sum".to_owned())).collect(),
            defaults: 0,
            postgres: PgVersion::DEFAULT,
            secrets_generation: 0,
        };
        let before =
            manifest(&["directory /data", "file /etc/a", "file /etc/b", "packages", "unit a.service", "user u"]);
        let leftovers = leftovers(&before, &manifest(&["file /etc/b"]));
        let summaries: Vec<&str> = leftovers.iter().map(|(_, change)| change.summary.as_str()).collect();
        assert_eq!(summaries, ["stop and disable a.service", "remove /etc/a"]);
        assert_eq!(serde_json::from_str::<Manifest>(&before.text()).unwrap(), before);
    }
}
