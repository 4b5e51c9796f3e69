//! Responses recorded from real agents, for tests: each file is named after the commit of a release.

use std::collections::BTreeMap;

use pgha_core::wire::{ClusterView, PatroniStatus, PghaStatus};
use serde::Deserialize;

const VERSIONS: [(&str, &str); 3] = [
    ("d199420", include_str!("d199420.json")),
    ("ee7ee44", include_str!("ee7ee44.json")),
    ("23d0fc10", include_str!("23d0fc10.json")),
];

/// The status codes of the health checks and the bodies of the status documents, by path.
#[derive(Deserialize)]
pub(super) struct Responses {
    pub(super) primary: u16,
    pub(super) replica: u16,
    pub(super) readiness: u16,
    pub(super) patroni: PatroniStatus,
    pub(super) pgha: PghaStatus,
    pub(super) cluster: ClusterView,
}

/// The responses of a member in this state, oldest version first. d199420 has no findings, and so no `refused_settings`.
pub(super) fn in_state(state: &str) -> Vec<(&'static str, Responses)> {
    let versions = VERSIONS.into_iter().skip(usize::from(state == "refused_settings"));
    let states = |text| serde_json::from_str::<BTreeMap<String, Responses>>(text).unwrap();
    versions.map(|(version, text)| (version, states(text).remove(state).unwrap())).collect()
}
