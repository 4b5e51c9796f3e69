//! The progress of a switchover that waits for a standby to replay its WAL, or for a rewind.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::diagnostics::reason::Reason;
use crate::observation::{Dcs, Observation, Request};
use crate::types::lsn::Lsn;
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};

/// Under heavy load a healthy standby is always many bytes behind. It counts as caught up if it is no further behind in time than this.
const RECENT: Millis = Millis(500);

/// The reported lag changes no more often than this, because each change is logged.
const REPORT: Millis = Millis::from_secs(2);

/// The state of one wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatchUp {
    /// The version of `failover` that asks for the handover; `None` if the agent is shutting down.
    pub(super) request: Option<i32>,
    /// When the wait began.
    pub(super) since: Instant,
    /// The smallest lag so far, and when it was reached.
    pub(super) least: (u64, Instant),
    /// A recent position of the primary, and when it was there.
    pub(super) recent: (Lsn, Instant),
    /// The standby that is waited for and its lag, as last reported, and when.
    pub(super) reported: (NodeName, u64, Instant),
    /// Lagging standbys that should be replaced as the synchronous standby.
    pub(super) replace: BTreeSet<NodeName>,
    /// The member whose rewind is all that the switchover still waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rewinding: Option<NodeName>,
}

impl CatchUp {
    pub(super) fn begin(request: Option<i32>, now: Instant, flushed: Lsn, standby: &NodeName, lag: u64) -> Self {
        let reported = (standby.clone(), lag, now);
        Self {
            request,
            since: now,
            least: (lag, now),
            recent: (flushed, now),
            reported,
            replace: BTreeSet::new(),
            rewinding: None,
        }
    }

    pub(super) fn update(&mut self, now: Instant, flushed: Lsn, standby: &NodeName, lag: u64) {
        self.rewinding = None;
        if lag < self.least.0 {
            self.least = (lag, now);
        }
        if now.since(self.recent.1) > RECENT {
            self.recent = (flushed, now);
        }
        if now.since(self.reported.2) >= REPORT {
            self.reported = (standby.clone(), lag, now);
        }
    }

    /// A candidate has caught up, so a later lag is measured from now.
    pub(super) fn await_rewind(&mut self, now: Instant, lag: u64, member: &NodeName) {
        (self.least, self.rewinding) = ((lag, now), Some(member.clone()));
    }

    /// Whether the handover is still wanted, and still possible.
    pub(super) fn is_current(&self, obs: &Observation) -> bool {
        let is_wanted = match (&obs.dcs, self.request) {
            (_, None) => obs.request == Some(Request::Shutdown),
            (Dcs::Seen(cluster), request) => cluster.request(obs.wall_clock).map(|(_, version)| version) == request,
            (Dcs::Silent { .. }, Some(_)) => true,
        };
        is_wanted && obs.postgres.is_up()
    }

    pub(super) fn reason(&self) -> Reason {
        if let Some(member) = self.rewinding.clone() {
            return Reason::AwaitingRewind { member };
        }
        let (standby, lag, _) = self.reported.clone();
        Reason::AwaitingReplay { standby, megabytes: megabytes(lag) }
    }
}

pub(super) fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}
