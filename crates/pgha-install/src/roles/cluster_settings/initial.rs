//! The cluster settings with which a new cluster begins.

use pgha_core::wire::{ClusterSettings, SynchronousMode};
use pgha_inventory::Synchronous;
use pgha_inventory::model::Cluster;

use super::{defaults, strict};

/// The replication mode and the parameters; the other fields have their defaults.
pub(crate) fn initial(cluster: &Cluster) -> ClusterSettings {
    let synchronous = cluster.synchronous.unwrap_or_default();
    ClusterSettings {
        synchronous_mode: match synchronous {
            Synchronous::Off => SynchronousMode::Off,
            Synchronous::On | Synchronous::Strict => SynchronousMode::On,
            Synchronous::Quorum => SynchronousMode::Quorum,
        },
        synchronous_mode_strict: synchronous == Synchronous::Strict || strict::is_initial(cluster),
        synchronous_node_count: cluster.synchronous_node_count.map_or(1, |count| count.get().into()),
        parameters: defaults::initial(),
        ..ClusterSettings::default()
    }
}
