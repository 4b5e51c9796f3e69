//! Translates the source's synchronous replication into keys of `[cluster]`.

use pgha_behavior::settings::durability::Durability;
use pgha_core::wire::{ClusterConfig, ClusterSettings, SynchronousMode};

use super::draft::{Kind, Notes, Section};
use crate::operations::adopt::source::ServerFacts;

/// `members` is their number in the new cluster. The comparison before the cutover names what they cannot keep.
pub(super) fn translate(primary: &ServerFacts, members: usize, cluster: &mut Section, notes: &mut Notes) {
    let patroni = primary.patroni.as_ref().map(|it| ClusterConfig::new(it.dynamic.clone()).settings().clone());
    let by_hand = Durability::running(primary.setting("synchronous_standby_names"), None).usual;
    let (mode, count) = match patroni.clone().filter(ClusterSettings::is_synchronous) {
        Some(settings) => {
            let is_quorum = settings.synchronous_mode == SynchronousMode::Quorum;
            if is_quorum && settings.is_strict() {
                let what = "the inventory cannot combine quorum and strict mode; it has strict";
                let remedy = "after the cutover, remove cluster.synchronous and run `pghactl config set synchronous_mode=quorum`";
                notes.add(Kind::Untranslated, what, remedy);
            }
            let lenient = if is_quorum { "quorum" } else { "on" };
            (if settings.is_strict() { "strict" } else { lenient }, settings.synchronous_node_count)
        }
        // PostgreSQL itself never continues without the named standbys. A single member could not commit at all.
        None if by_hand > 0 => (if members > 1 { "strict" } else { "on" }, by_hand),
        None if patroni.is_some() => {
            let what = "replication stays asynchronous, unlike pgha's default: a failover can lose commits";
            notes.add(Kind::Difference, what, "remove cluster.synchronous");
            ("off", 1)
        }
        None => {
            let what = "commits wait for a standby; with three or more members even if none is available";
            notes.add(Kind::Difference, what, "for asynchronous replication, set cluster.synchronous = \"off\"");
            return;
        }
    };
    cluster.set("synchronous", mode);
    cluster.set_some("synchronous_node_count", i64::try_from(count).ok().filter(|count| *count > 1));
}
