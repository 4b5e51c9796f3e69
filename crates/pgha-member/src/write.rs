//! Translates the writes of a decision into ZooKeeper transactions.

use pgha_core::decide::action::Write;
use pgha_core::observation::{Cluster, Postgres};
use pgha_core::types::name::NodeName;
use pgha_core::wire::ClusterConfig;

use crate::decode::Documents;
use crate::transaction::Transaction;
use crate::{leadership, records, restore};

/// What a write is made from: who writes, and the look that the decision was made by.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Writer<'a> {
    /// The member.
    pub(crate) me: &'a NodeName,
    /// The cluster, as it saw it.
    pub(crate) cluster: &'a Cluster,
    /// The same, document by document.
    pub(crate) documents: &'a Documents,
    /// Its Postgres.
    pub(crate) postgres: &'a Postgres,
    /// Its data is of a cluster that was never on record.
    pub(crate) unrecorded: bool,
    /// The settings of a cluster that is new.
    pub(crate) first_settings: &'a ClusterConfig,
}

impl Writer<'_> {
    /// The transactions that a write stands for, one after the other. None for the history of timelines: that takes a file of
    /// Postgres' as well ([`records::history`]).
    pub(crate) fn transactions(&self, write: &Write) -> Vec<Transaction> {
        let Self { me, cluster, documents, postgres, .. } = self;
        let running = if let Postgres::Running(running) = postgres { Some(&**running) } else { None };
        vec![match write {
            Write::TakeLeadership { version, epoch, initialize, lapsed, above } => {
                leadership::take(me, *version, *epoch, *initialize, *lapsed, *above)
            }
            Write::ReownLeadership { version, epoch, above } => leadership::reown(me, *version, *epoch, *above),
            Write::Renew { version, retain } => leadership::renew(me, *version, retain, cluster, documents, running),
            Write::ReleaseLeadership { version } => leadership::release(me, *version, cluster.epoch.epoch),
            Write::WriteSync { version, sync, record } => {
                records::sync(*version, *sync, record, leadership::given_up(me, cluster, documents, running))
            }
            Write::ReserveTimeline { version, timeline } => {
                records::reservation(*version, *timeline, cluster, documents)
            }
            Write::WriteFailsafe { version, failsafe, members } => {
                records::failsafe(*version, *failsafe, members, documents)
            }
            Write::ClearFailover { version, failover, refused } => {
                records::failover_done(*version, *failover, refused.clone(), documents)
            }
            Write::RecordCluster { version, system_id } => {
                let timeline = running.map(|running| running.timeline);
                // The settings first: whoever sees the cluster made must see them too.
                let settings = records::settings(*version, self.unrecorded, self.first_settings, documents);
                let identity = records::identity(*version, *system_id, timeline, cluster, documents);
                return settings.into_iter().chain(identity).collect();
            }
            Write::UpdateRestore { restore, record, reserve } => {
                restore::update(*restore, record, *reserve, cluster, documents)
            }
            Write::WriteHistory { .. } | Write::CompleteRestore { .. } => return Vec::new(),
        }]
    }
}
