//! The state that the rules for two sites keep between loop iterations.

use serde::{Deserialize, Serialize};

use crate::{
    observation::{Dcs, JobKind, Observation, Outcome, Postgres},
    types::{name::NodeName, time::Instant},
    wire::{Generation, Mode},
};

/// The part of the agent's memory that the rules for two sites use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SiteMemory {
    /// When this process first reached ZooKeeper. Before that, the host's network may have been down.
    pub(in crate::decide) online_since: Option<Instant>,
    /// The newest generation that the other site is known to have begun.
    pub(in crate::decide) theirs: Option<Generation>,
    /// The pending request for a site switchover.
    pub(in crate::decide) demotion: Option<Demotion>,
    /// Since when another member would be a better standby leader than this one.
    pub(in crate::decide) unfit_since: Option<Instant>,
}

/// The progress of one request for a site switchover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::decide) struct Demotion {
    /// The version of `pgha/site` that holds it.
    version: Option<i32>,
    pub(in crate::decide) since: Instant,
    /// The standby leader for which the stop was ordered.
    pub(in crate::decide) to: Option<NodeName>,
    /// When PostgreSQL was first seen to be stopped after that.
    pub(in crate::decide) stopped_at: Option<Instant>,
    /// How that stop ended.
    pub(in crate::decide) stop: Option<Outcome>,
}

impl SiteMemory {
    /// Whether this agent has seen no other site.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(in crate::decide) fn learn(&mut self, obs: &Observation) {
        if let Some(demotion) = self.demotion.as_mut().filter(|it| it.to.is_some() && it.stop.is_none()) {
            demotion.stop = obs.ended.as_ref().filter(|it| it.kind == JobKind::Stop).map(|it| it.outcome.clone());
        }
        if let (Some(demotion @ Demotion { to: Some(_), .. }), Postgres::Stopped(_)) =
            (&mut self.demotion, &obs.postgres)
        {
            demotion.stopped_at.get_or_insert(obs.now);
        }
        let own = obs.data_dir_history.cluster.or(obs.postgres.system_id());
        let report = obs.other_site.as_ref().map(|it| &it.report).filter(|it| own.is_some() && it.system_id == own);
        let begun = report.and_then(|it| it.record.as_ref()).filter(|it| it.parity.owns(it.generation));
        self.theirs = self.theirs.max(begun.map(|it| it.generation));
        let Dcs::Seen(cluster) = &obs.dcs else { return };
        self.online_since = obs.other_site.as_ref().map(|_| self.online_since.unwrap_or(obs.now));
        self.unfit_since.take_if(|_| !cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session));
        let version = cluster.site.version;
        let known = self.demotion.take().filter(|it| it.version == version);
        self.demotion = (cluster.mode() == Mode::Demoting)
            .then(|| known.unwrap_or(Demotion { version, since: obs.now, to: None, stopped_at: None, stop: None }));
    }
}
