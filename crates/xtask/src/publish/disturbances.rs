//! Renders the disturbances of benchmark reports as the second table of `docs/benchmarks.md`.

use anyhow::{Result, ensure};
use pgha_lab::{
    bench::disturbance_table,
    disturbances::{ALL, Entry},
    faults::PGHA,
    peer::Profile,
};
use serde::Deserialize;

use super::markdown;

/// The disturbances in the JSON form of [`pgha_lab::bench::Report`].
#[derive(Default, Deserialize)]
pub(super) struct Results {
    peer: String,
    sides: Vec<Side>,
    missing: Vec<String>,
}

#[derive(Deserialize)]
struct Side {
    name: String,
    disturbances: Vec<Entry>,
}

impl Results {
    /// Adds the trials of a later run.
    pub(super) fn merge(&mut self, later: Self) {
        self.peer = later.peer;
        self.sides.extend(later.sides);
        self.missing.extend(later.missing);
    }

    /// The generated section of the page.
    pub(super) fn page(&self, runs: &str) -> Result<String> {
        for Entry { slug, .. } in self.sides.iter().flat_map(|side| &side.disturbances) {
            ensure!(ALL.iter().any(|it| it.slug == slug), "this version has no disturbance `{slug}`; repeat the run");
        }
        let columns = [PGHA.name, Profile::Defaults.name(), Profile::Tightest.name()].map(|name| {
            let sides = self.sides.iter().filter(|side| side.name == name);
            (name, sides.flat_map(|side| side.disturbances.clone()).collect::<Vec<_>>())
        });
        let measured = columns.iter().filter(|(_, entries)| !entries.is_empty());
        let table = disturbance_table(&measured.map(|(name, entries)| (*name, &entries[..])).collect::<Vec<_>>());
        let missing: String = self.missing.iter().map(|why| markdown::error("Not measured", why)).collect();
        Ok(format!("{runs}\n\nCompared with Patroni {}.{table}{missing}", self.peer))
    }
}
