//! Whether clients may be routed to this member for writes: the rule behind `GET /primary`.

use pgha_core::decide::FailsafeMembers;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::lease::timing::Timing;
use pgha_core::observation::{Dcs, Freezer, Observation, Postgres, Role, UpgradeStage};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Instant;
use pgha_core::wire::Initialize;

/// What balancers are told until the next turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Service {
    /// The leadership is this member's, as far as ZooKeeper was seen.
    pub leads: bool,
    /// The lease. Whether it holds is seen by the clock at the moment of an answer.
    pub lease: Option<Lease>,
    /// Postgres takes writes, and may.
    writable: bool,
    /// The first of the consecutive observations in which Postgres did not respond.
    missed: Option<Instant>,
    /// Postgres has sessions that may continue, even if it takes no new clients now.
    pub keeps_sessions: bool,
    /// The cluster is on record, as far as ZooKeeper was seen.
    recorded: bool,
    /// ZooKeeper was seen.
    seen: bool,
}

impl Service {
    /// Before the first turn; with the lease that the agent before this one has left.
    pub fn inherited(lease: Option<Lease>) -> Self {
        Self { leads: lease.is_some(), lease, keeps_sessions: lease.is_some(), ..Self::default() }
    }

    /// After a turn in which the member has seen this and decided for that reason.
    #[must_use]
    pub fn after(
        self,
        me: &NodeName,
        lease: Option<Lease>,
        observation: &Observation,
        reason: &Reason,
        electorate: &FailsafeMembers,
    ) -> Self {
        let Self { mut leads, mut recorded, mut seen, .. } = self;
        // As long as the lease holds, silence changes nothing.
        if let Dcs::Seen(cluster) = &observation.dcs {
            leads = cluster.leader.as_ref().is_some_and(|leader| {
                // The session of an agent that was restarted is gone, its lease is not.
                let inherited = lease.is_some_and(|lease| lease.epoch == cluster.epoch.epoch);
                leader.is_my_session || (leader.name == *me && inherited)
            });
            (recorded, seen) = (matches!(cluster.initialize, Initialize::Done(_)), true);
        }
        // A fence ends it at once, whatever was observed before.
        let is_ending = matches!(reason, Reason::LeaseOver | Reason::Deposed { .. } | Reason::SiteSuperseded);
        // Until the cluster is on record another may still make it. The electorate is known of one that is; and an agent that ZooKeeper
        // has not answered yet goes by what the one before it has seen.
        let may_be_made = !recorded && electorate.is_empty() && (seen || observation.data_dir_history.unrecorded);
        let (missed, is_busy) = match observation.postgres {
            Postgres::Unresponsive { works, .. } => (self.missed.or(Some(observation.now)), works),
            _ => (None, false),
        };
        // Neither one failed heartbeat query nor load turns clients away.
        let is_slow = self.writable && (missed == Some(observation.now) || is_busy);
        let runs = (takes_writes(&observation.postgres) || is_slow) && observation.freezer != Freezer::Frozen;
        let is_closed = observation.upgrade.as_ref().is_some_and(|it| it.stage == UpgradeStage::Closed);
        let writable = runs && !is_closed && !is_ending && !may_be_made;
        let keeps_sessions =
            lease.is_some() && observation.postgres.is_up() && observation.may_accept_writes() && !is_ending;
        Self { leads, lease, writable, missed, keeps_sessions, recorded, seen }
    }

    /// Whether this member may be sent writes, now.
    pub fn is_primary(&self, now: Instant, timing: &Timing) -> bool {
        self.leads && self.writable && self.lease.is_some_and(|lease| lease.holds(now, timing))
    }
}

/// Whether clients can write. A primary that refuses the agent serves those that it has: a balancer that is told otherwise would
/// end their sessions.
fn takes_writes(postgres: &Postgres) -> bool {
    match postgres {
        Postgres::Refusing { as_primary, .. } => *as_primary,
        Postgres::Running(running) => matches!(running.role, Role::Primary(_)),
        _ => false,
    }
}
