//! Writes the agent's state files in the background. No decision waits for them.

use std::io;
use std::path::Path;
use std::sync::Arc;

use pgha_core::decide::KnownCluster;
use pgha_core::types::lsn::Timeline;
use pgha_core::wire::ClusterConfig;
use pgha_host::files;
use tokio::task::JoinHandle;

use crate::context::Context;
use crate::jobs;

/// The cluster's settings.
const CONFIG: &str = "config.json";

/// Its members, and who led last.
const CLUSTER: &str = "cluster.json";

/// The cluster settings that an earlier agent has saved.
pub(crate) fn kept_config(state_dir: &Path) -> Option<ClusterConfig> {
    ClusterConfig::parse(&std::fs::read(state_dir.join(CONFIG)).ok()?).ok()
}

/// The cluster that an earlier agent has saved. An unreadable file still shows that there was one; without any file, a
/// member may adopt a database that never belonged to a cluster.
pub(super) fn known_cluster(state_dir: &Path) -> Option<KnownCluster> {
    let path = state_dir.join(CLUSTER);
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        read => read,
    };
    let known = bytes.and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::from));
    Some(known.unwrap_or_else(|error| {
        tracing::warn!(path = %path.display(), %error, "cannot read the last known leader; if ZooKeeper has lost its data too, a manual failover is needed");
        KnownCluster::default()
    }))
}

/// The pending writes, and the thread that performs them.
#[derive(Debug, Default)]
pub(super) struct StateWriter {
    /// The cluster's settings, in case ZooKeeper holds garbage when the next agent starts.
    config: Option<ClusterConfig>,
    /// The cluster as ZooKeeper shows it, in case that loses the records.
    known: Option<KnownCluster>,
    writing: Option<JoinHandle<()>>,
}

impl StateWriter {
    /// These are the cluster's settings now.
    pub(super) fn keep(&mut self, config: ClusterConfig) {
        self.config = Some(config);
    }

    /// This is the cluster now.
    pub(super) fn know(&mut self, cluster: KnownCluster) {
        self.known = Some(cluster);
    }

    /// Starts the pending writes, unless some are in progress. Called once per iteration. `promoted` is the timeline of
    /// a promotion that is not recorded yet.
    pub(super) fn write(&mut self, context: &Arc<Context>, promoted: Option<Timeline>) {
        if self.writing.as_ref().is_some_and(|writing| !writing.is_finished()) {
            return;
        }
        let unflushed = context.data_dir_history.is_unflushed();
        let lineage = context.lineage.is_unflushed();
        if !unflushed && !lineage && promoted.is_none() && self.config.is_none() && self.known.is_none() {
            return;
        }
        let (context, config, known) = (context.clone(), self.config.take(), self.known.take());
        self.writing = Some(tokio::task::spawn_blocking(move || {
            if unflushed && let Err(error) = context.data_dir_history.flush() {
                tracing::error!(%error, "cannot record the epoch in which PostgreSQL accepts writes");
            }
            if let Some(timeline) = promoted
                && let Err(error) = jobs::record_promotion(&context, timeline)
            {
                tracing::error!(%error, "cannot record the timeline of this promotion");
            }
            if lineage && let Err(error) = context.lineage.flush(&context.config.state_dir) {
                tracing::warn!(%error, "cannot record the cluster's timelines for restore_command");
            }
            let keep = |name: &str, bytes: &[u8], what: &str| {
                let path = context.config.state_dir.join(name);
                if let Err(error) = files::replace(&path, bytes) {
                    tracing::warn!(path = %path.display(), %error, "cannot save {what}");
                }
            };
            if let Some(config) = config {
                keep(CONFIG, &config.render(), "a copy of the cluster's settings");
            }
            if let Some(known) = known.and_then(|known| serde_json::to_vec(&known).ok()) {
                keep(CLUSTER, &known, "the list of members and the last leader");
            }
        }));
    }
}
