//! The input of one loop iteration, and the cluster state that is cached between iterations.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use jiff::Timestamp;
use pgha_core::observation::Observation;
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Instant;
use pgha_core::types::upstream::Upstream;
use pgha_core::wire::ClusterConfig;
use pgha_member::decode::Documents;
use pgha_member::member::Look;
use pgha_member::snapshot::Snapshot;

use crate::context::Context;
use crate::postgres::client::heartbeat::Heartbeat;
use crate::postgres::config::upstream::UpstreamServer;

/// An observation, and the data from which it was built.
pub(crate) struct LoopInput {
    pub(crate) observation: Arc<Observation>,
    pub(crate) documents: Arc<Documents>,
    /// The znodes as they were read.
    pub(crate) snapshot: Option<Arc<Snapshot>>,
    pub(crate) heartbeat: Option<Heartbeat>,
    /// The time just before PostgreSQL was queried.
    pub(crate) looked: Instant,
}

impl LoopInput {
    /// The input of the state machine. `writing`: an earlier write to ZooKeeper is still pending.
    pub(crate) fn look(&self, writing: bool) -> Look {
        Look {
            observation: self.observation.clone(),
            documents: self.documents.clone(),
            snapshot: self.snapshot.clone(),
            own_member: self.documents.own_member.clone(),
            writing,
        }
    }
}

/// The cluster state that is cached between iterations.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterCache {
    /// The cluster settings that were last applied.
    pub(crate) config: Arc<Option<ClusterConfig>>,
    /// The last known addresses of the agents.
    pub(crate) addresses: BTreeMap<NodeName, String>,
    /// Upper bounds of a primary's capacity settings, which its standbys must match.
    pub(crate) ceilings: BTreeMap<String, u64>,
    /// Lower bounds of a standby's capacity settings, as last written.
    pub(crate) floors: BTreeMap<&'static str, u64>,
}

/// The current time, rounded down to the second.
pub(crate) fn this_second() -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default()
}

/// The address of a member's PostgreSQL, from its znode.
pub(crate) fn upstream(documents: &Documents, name: &NodeName) -> Option<UpstreamServer> {
    let member = documents.members.get(name)?;
    let (host, port) = member.postgres_address()?;
    Some(UpstreamServer { name: name.clone().into(), host, port, certified: member.pgha_tls, foreign: None })
}

/// The address of a member or of the source.
pub(super) fn server(context: &Context, documents: &Documents, wanted: &Upstream) -> anyhow::Result<UpstreamServer> {
    match wanted {
        Upstream::Member(name) => {
            upstream(documents, name).with_context(|| format!("{name} has not published its PostgreSQL address"))
        }
        Upstream::Source(address) => {
            let current = context.reloadable.current();
            let site = current.settings.site.as_ref().context("agent.toml has no section [site]")?;
            Ok(UpstreamServer::of_source(address, site))
        }
    }
}
