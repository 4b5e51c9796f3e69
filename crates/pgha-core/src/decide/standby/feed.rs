//! Where a standby gets its WAL, and which primary has written it.

use std::borrow::Cow;

use crate::{
    decide::{site::source, topology, view::View},
    observation::{Cluster, Member},
    types::{name::NodeName, upstream::Upstream},
    wire::Mode,
};

/// What the rules of a standby know of the servers above it.
pub(super) struct Feed<'a> {
    /// The holder of the leader lock.
    pub(super) leader: &'a NodeName,
    /// The server that this standby follows, directly or by cascading replication.
    pub(super) head: Upstream,
    /// It can send WAL and base backups.
    pub(super) runs: bool,
    /// What `primary_conninfo` should name.
    pub(super) upstream: Option<Upstream>,
    /// The running primary. Without one, nothing is rewound and no stall counts.
    pub(super) primary: Option<Upstream>,
    /// The state against which divergence is judged.
    pub(super) state: Option<Cow<'a, Member>>,
}

impl<'a> Feed<'a> {
    pub(super) fn of(view: &View<'_>, cluster: &'a Cluster, leader: &'a NodeName) -> Self {
        let (head, state) = (Upstream::from(leader.clone()), cluster.members.get(leader));
        let upstream = upstream(view, cluster, leader).map(Upstream::from);
        if cluster.mode().is_standby() {
            let runs = state.is_some_and(|member| member.is_running && !member.is_primary);
            return Self { leader, head, runs, upstream, primary: None, state: None }.with_source(view, cluster);
        }
        let runs = state.is_some_and(|member| member.is_primary && member.is_running);
        Self { leader, primary: runs.then(|| head.clone()), head, runs, upstream, state: state.map(Cow::Borrowed) }
    }

    /// In a standby cluster the primary is the source's. The standby leader rewinds first, so that a source which is lost meanwhile
    /// leaves the other members whole.
    fn with_source(mut self, view: &View<'_>, cluster: &Cluster) -> Self {
        let standby = view.obs.postgres.standby();
        let mut accepted = source::accepted(view, cluster);
        if self.leader == view.me() {
            // The source's PostgreSQL may serve although its agents do not respond.
            let current = standby
                .and_then(|it| it.upstream.clone())
                .filter(|it| matches!(it, Upstream::Source(_)) && cluster.mode() == Mode::Standby);
            self.upstream = accepted.map(|it| Upstream::Source(it.address.clone())).or(current);
            (self.head, self.runs) = (self.upstream.clone().unwrap_or(self.head), accepted.is_some());
        } else {
            let leader = cluster.members.get(self.leader).filter(|it| it.follows_source);
            accepted = accepted.filter(|it| leader.is_some_and(|leader| leader.timeline == Some(it.timeline)));
        }
        if let Some(source) = accepted {
            let state = Member {
                is_running: true,
                timeline: Some(source.timeline),
                checkpoint_pending: source.checkpoint_pending,
                ..Member::default()
            };
            (self.primary, self.state) = (Some(Upstream::Source(source.address.clone())), Some(Cow::Owned(state)));
        }
        self
    }
}

/// This member's upstream according to its own tags, which its znode may not show yet.
fn upstream(view: &View<'_>, cluster: &Cluster, leader: &NodeName) -> Option<NodeName> {
    let mut cluster = Cow::Borrowed(cluster);
    let relay = view.memory.following.relay(view.settings);
    let told = |it: &Member| it.nostream == view.settings.nostream && it.replicatefrom.as_ref() == relay;
    if !cluster.members.get(view.me()).is_some_and(told) {
        let me = cluster.to_mut().members.entry(view.me().clone()).or_default();
        me.nostream = view.settings.nostream;
        me.replicatefrom = relay.cloned();
    }
    topology::upstream(&cluster, leader, view.me()).cloned()
}
