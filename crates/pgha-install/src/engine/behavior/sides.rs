//! Both sides of a move, in the same terms for each operation.

use std::time::Duration;

use pgha_behavior::release::Release;
use pgha_commands::adopt::survey::Postmaster;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::SourceHost;
use pgha_inventory::model::Cluster;
use pgha_ssh::quote;

use crate::credentials::secrets::Secrets;
use crate::host::remote::Remote;
use crate::host::sql::{AS_POSTGRES, Psql};
use crate::output::Reporter;
use crate::output::event::Failure;

pub(super) const STEP: &str = "compare the behavior";
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

/// A move whose old side still serves.
pub(crate) struct Move<'a> {
    pub(crate) kind: Kind,
    pub(crate) old: Old<'a>,
    /// Each host that may have the primary afterwards; at least one. All have their PostgreSQL installed.
    pub(crate) new: Vec<New<'a>>,
    /// Whether the hosts are locked and may be changed. Otherwise, what a run would carry over counts as carried over.
    pub(crate) carries: bool,
    pub(crate) reporter: &'a Reporter,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Adoption,
    /// The way back of an adoption: the source is the new side.
    Return,
    SiteSwitchover,
    MajorUpgrade,
    /// A member is added or replaced.
    NewMember,
}

/// What configures and runs a server.
#[derive(Clone, Copy)]
pub(crate) enum Manager<'a> {
    /// In a major upgrade, the inventory already has the new version.
    Pgha { cluster: &'a Cluster, secrets: &'a Secrets },
    /// Patroni, or the distribution's unit.
    Source(&'a SourceHost),
}

/// The server that serves now: a primary, except that a new member may be compared with a standby.
pub(crate) struct Old<'a> {
    pub(crate) remote: &'a Remote<'a>,
    pub(crate) manager: Manager<'a>,
    pub(crate) version: PgVersion,
    pub(crate) server: Postmaster,
}

impl Old<'_> {
    pub(crate) fn psql(&self) -> Psql {
        Psql::of_server(&self.server)
    }
}

/// A host as it will run PostgreSQL. In place and in a major upgrade, the old side's host is one of them.
pub(crate) struct New<'a> {
    pub(crate) remote: &'a Remote<'a>,
    pub(crate) manager: Manager<'a>,
    pub(crate) version: PgVersion,
    pub(crate) bin_dir: String,
    /// The standby that already runs here with this manager and this version.
    pub(crate) standby: Option<Postmaster>,
}

/// `None` if the programs, or the user `postgres`, are missing.
pub(super) async fn installed_release(remote: &Remote<'_>, bin_dir: &str) -> Result<Option<Release>, Failure> {
    let command = format!("cd / && {} {}/postgres --version", AS_POSTGRES.join(" "), quote(bin_dir));
    Ok(Release::parse(&remote.run(STEP, &command, &[], TIMEOUT).await?.stdout))
}
