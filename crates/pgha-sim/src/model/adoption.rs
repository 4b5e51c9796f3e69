//! The state of the installer and the operator in an adoption.

use std::collections::BTreeSet;

use pgha_core::{types::name::SystemId, wire::SiteRequest};

use crate::time::Time;

/// An adoption in progress.
#[derive(Debug, Default)]
pub struct Installer {
    /// The adopted database.
    pub system: Option<SystemId>,
    /// The members for which an operator has run `pghactl reinit`.
    pub reinitialized: BTreeSet<usize>,
    /// What the source's server does.
    pub source: SourceState,
    /// The installer leaves the source as it is until then.
    pub waits_until: Time,
    /// Requests on their way, with their times of arrival.
    pub requests: Vec<(Time, SiteRequest)>,
}

/// What the source's server does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SourceState {
    /// It accepts writes.
    #[default]
    Primary,
    /// It sends its shutdown checkpoint.
    Stopping,
    /// It is down, and the cluster is asked to take over.
    Stopped,
    /// It is a standby of the cluster's primary.
    Following,
}
