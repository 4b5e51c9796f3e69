//! Responses recorded from real agents of version 1.0.0, for tests.

use std::collections::BTreeMap;

use pgha_core::wire::{ClusterView, PatroniStatus, PghaStatus};
use serde::Deserialize;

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

/// The responses of a member in this state.
pub(super) fn in_state(state: &str) -> Responses {
    let mut states: BTreeMap<String, Responses> = serde_json::from_str(include_str!("23d0fc10.json")).unwrap();
    states.remove(state).unwrap()
}
