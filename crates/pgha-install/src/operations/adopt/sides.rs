//! All that the engine does on the hosts of both sides. `hosts` does it over SSH, and the tests with a model.

use std::time::Duration;

use pgha_commands::adopt::{self, Action, SlotCopy, State};
use pgha_core::wire::SiteRequest;
use pgha_ssh::HostLock;

use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::state::Site;
use crate::host::poll::Schedule;
use crate::output::event::Failure;

/// What the checks before the first change have found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The size of the source.
    pub(super) bytes: Option<u64>,
    /// The slots that the source's manager keeps for its members.
    pub(super) slots: Vec<String>,
    /// Warnings about programs that need Patroni's DCS.
    pub(super) dcs_readers: Vec<String>,
}

/// A request to the cluster as a whole.
#[derive(Debug, Clone, Copy)]
pub(super) enum Request<'a> {
    Site(SiteRequest),
    /// Drains the poolers, and holds new logins. The source's primary must then stop within 15 s.
    HoldClients,
    /// Only after a canceled cutover: the balancers find a promoted server by themselves.
    ReleaseClients,
    /// Makes `head` the primary once these members are healthy.
    SwitchOver {
        head: &'a str,
        members: &'a [&'a str],
    },
    /// Removes the stopped cluster from ZooKeeper.
    Forget,
}

/// A run of the installer on the cluster's hosts. None moves the primary between the sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Job {
    Install,
    StartServices,
    StopServices,
    Apply,
    StartBackup,
    AwaitBackup,
    /// The hosts and the inventory forget the source.
    Forget,
}

/// `server` is the name of a server of the source, or in place of any member.
pub(super) trait Sides {
    async fn inspect(&self, server: &str) -> Result<State, Failure>;

    async fn act(&self, server: &str, step: &str, action: Action) -> Result<adopt::Outcome, Failure>;

    /// Whether its agent has the primary.
    async fn is_primary(&self, server: &str) -> bool;

    /// The last log lines of its agent and of pgha's PostgreSQL.
    async fn logs(&self, server: &str) -> String;

    async fn observe(&self) -> Site;

    async fn request(&self, request: Request<'_>) -> Result<(), Failure>;

    async fn logical_slots(&self) -> Result<Vec<SlotCopy>, Failure>;

    /// Locks new hosts until the result is dropped. A job locks them itself.
    async fn lock_cluster(&self) -> Result<Vec<HostLock>, Failure>;

    /// Refuses whatever blocks the adoption, and changes no host. The source's manager must be running.
    async fn check(&self) -> Result<Findings, CommandError>;

    /// Compares the behavior of `primary` with that of the other side. Fails if a difference stops the move.
    async fn compare(&self, primary: &str) -> Result<(), Failure>;

    /// The same for the logins that the source gains by admitting the balancers, and that the new members admit as standbys.
    async fn compare_access(&self, primary: &str) -> Result<(), Failure>;

    async fn run(&self, job: Job) -> Result<Outcome, CommandError>;

    /// A model needs no real time.
    fn schedule(limit: Duration, interval: Duration) -> Schedule {
        Schedule::timeout(limit, interval)
    }
}
