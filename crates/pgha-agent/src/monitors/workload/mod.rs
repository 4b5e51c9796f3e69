//! Watches what stops a database although the cluster is healthy, and keeps vacuum and analyze on schedule. No decision of the
//! agent depends on any of it.
//!
//! | file | does |
//! |---|---|
//! | [`activity`] | finds lock waits, what holds back vacuum, and wraparound |
//! | [`survey`] | reads the tables' counters on the primary, and finds those that autovacuum neglects |
//! | [`copy`] | copies the counters to a standby, and stores them |
//! | [`catch_up`] | vacuums or analyzes the tables whose counters a promotion or a crash has reset |

mod activity;
mod catch_up;
mod copy;
mod query;
mod survey;

use std::io;
use std::sync::Arc;

use futures_util::future::join4;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::observation::Observation;
use pgha_host::threads;
use pgha_member::decode::Documents;
use pgha_postgres::system::runtime;
use tokio::sync::watch;

use crate::context::Context;
use crate::state::disk_trend::is_filling;

/// The loop's handle on the thread of these checks.
#[derive(Debug)]
pub(crate) struct Workload {
    /// This member is the primary with a valid lease, and has connections to spare.
    may_work: watch::Sender<bool>,
    /// The address of the leader's agent, unless this member is the leader.
    leader: watch::Sender<Option<(String, u16)>>,
    of_activity: watch::Receiver<Vec<Finding>>,
    of_tables: watch::Receiver<Vec<Finding>>,
}

impl Workload {
    pub(crate) fn start(context: &Arc<Context>) -> io::Result<Self> {
        let ((may_work, permit), (leader, source)) = (watch::channel(false), watch::channel(None));
        let ((sessions, of_activity), (tables, of_tables)) = (watch::channel(Vec::new()), watch::channel(Vec::new()));
        let (context, runtime) = (context.clone(), runtime::new()?);
        threads::spawn("workload", move || {
            copy::load(&context);
            runtime.block_on(join4(
                Box::pin(activity::run(&context, &sessions)),
                Box::pin(survey::run(&context, &permit, &tables)),
                Box::pin(copy::run(&context, &source)),
                Box::pin(catch_up::run(&context, &permit)),
            ));
        })?;
        Ok(Self { may_work, leader, of_activity, of_tables })
    }

    /// Passes on what this member is, and returns the latest findings. Does not wait.
    pub(crate) fn exchange(
        &self,
        context: &Context,
        observation: &Observation,
        documents: &Documents,
        has_lease: bool,
    ) -> Vec<Finding> {
        let is_primary = observation.may_accept_writes();
        self.may_work.send_replace(has_lease && observation.places.is_some_and(|places| !places.is_full()));
        let leader = documents.leader.as_ref().filter(|name| !is_primary && **name != context.config.name);
        self.leader.send_replace(leader.and_then(|name| documents.members.get(name)?.api_address()));
        let mut found = self.of_activity.borrow().clone();
        found.extend(self.of_tables.borrow().iter().filter(|_| is_primary).cloned());
        let filling = context.measurements.disks().into_iter().filter(is_filling);
        found.extend(filling.map(|disk| Finding::DiskFilling { volume: disk.volume }));
        found
    }
}
