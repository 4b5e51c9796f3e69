//! Writes the agent's state files in the background. No decision waits for them.

use std::io;
use std::path::Path;
use std::sync::Arc;

use pgha_core::config::DataOrigin;
use pgha_core::decide::KnownCluster;
use pgha_core::types::lsn::Timeline;
use pgha_core::wire::{ClusterConfig, Generation, Mode, Parity, SiteRecord};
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

/// What stands in for a lost `pgha/site`. If the file was unreadable too, the other site may have the primary.
pub(super) fn known_site(known: &KnownCluster, origin: DataOrigin, has_site: bool) -> Option<SiteRecord> {
    let parity = if origin == DataOrigin::Source { Parity::Even } else { Parity::Odd };
    let is_lost = has_site && known.system_id.is_none();
    known.site.clone().or_else(|| is_lost.then(|| SiteRecord::new(Mode::Fenced, Generation(0), parity)))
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

#[cfg(test)]
mod tests {
    use pgha_core::types::name::SystemId;

    use super::*;

    #[test]
    fn an_unreadable_file_does_not_make_a_site_the_primary_site() {
        let dir = tempfile::tempdir().unwrap();
        let mode = |content: &[u8], has_site| {
            std::fs::write(dir.path().join(CLUSTER), content).unwrap();
            known_site(&known_cluster(dir.path()).unwrap(), DataOrigin::Own, has_site).map(|site| site.mode)
        };
        assert_eq!(mode(b"{", true), Some(Mode::Fenced));
        assert_eq!(mode(b"{", false), None);
        let newly_paired = KnownCluster { system_id: Some(SystemId(7)), ..KnownCluster::default() };
        assert_eq!(mode(&serde_json::to_vec(&newly_paired).unwrap(), true), None);
    }
}
