//! Distribution packages, installed with apt.

use std::collections::BTreeSet;

use super::change::{Change, ChangeKind};
use super::interface::{Preceding, Resource};
use crate::host::facts::{Facts, Probes};
use crate::host::operation::Operation;

/// Packages that are to be installed, in any version.
#[derive(Debug, Clone)]
pub struct Packages(pub BTreeSet<String>);

impl Resource for Packages {
    fn id(&self) -> String {
        "packages".to_owned()
    }

    fn probe(&self, probes: &mut Probes) {
        probes.packages.extend(self.0.iter().cloned());
    }

    fn diff(&self, facts: &Facts, _before: &Preceding) -> Option<Change> {
        let names: Vec<String> = self.0.iter().filter(|name| !facts.packages.contains_key(*name)).cloned().collect();
        (!names.is_empty()).then(|| Change::new(ChangeKind::Create, Operation::InstallPackages { names }))
    }
}

/// Packages that a package source needs, and that are installed before it is added.
#[derive(Debug, Clone)]
pub struct Prerequisites(pub Packages);

impl Resource for Prerequisites {
    fn id(&self) -> String {
        "prerequisites".to_owned()
    }

    fn probe(&self, probes: &mut Probes) {
        self.0.probe(probes);
    }

    fn diff(&self, facts: &Facts, before: &Preceding) -> Option<Change> {
        self.0.diff(facts, before)
    }
}
