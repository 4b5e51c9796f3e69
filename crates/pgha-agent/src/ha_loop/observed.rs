//! One look at the world, and what is remembered of the ones before.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::observation::Observation;
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Instant;
use pgha_core::wire::ClusterConfig;
use pgha_member::decode::Documents;
use pgha_member::member::Look;
use pgha_member::snapshot::Snapshot;

use crate::postgres::client::heartbeat::Heartbeat;
use crate::postgres::config::Upstream;

/// An observation and what it was made of.
pub(crate) struct Seen {
    pub(crate) observation: Arc<Observation>,
    pub(crate) documents: Arc<Documents>,
    /// What ZooKeeper has answered.
    pub(crate) snapshot: Option<Arc<Snapshot>>,
    pub(crate) heartbeat: Option<Heartbeat>,
    /// Just before Postgres was looked at.
    pub(crate) looked: Instant,
}

impl Seen {
    /// For the member. `writing`: an earlier write to ZooKeeper is not answered yet.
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

/// What is remembered of the cluster and the other members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Known {
    /// The settings of the whole cluster that were last taken up.
    pub(crate) config: Arc<Option<ClusterConfig>>,
    /// Where members' agents are, or were.
    pub(crate) addresses: BTreeMap<NodeName, String>,
    /// What a primary may run with at most of the settings of which its standbys must have as much.
    pub(crate) ceilings: BTreeMap<String, u64>,
    /// What a standby has to run with at least of them, as its file was last written.
    pub(crate) floors: BTreeMap<&'static str, u64>,
}

/// As exact as people need it.
pub(crate) fn this_second() -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default()
}

/// Where a member's Postgres is, from its own znode.
pub(crate) fn upstream(documents: &Documents, name: &NodeName) -> Option<Upstream> {
    let member = documents.members.get(name)?;
    let (host, port) = member.postgres_address()?;
    Some(Upstream { name: name.clone(), host, port, certified: member.pgha_tls })
}
