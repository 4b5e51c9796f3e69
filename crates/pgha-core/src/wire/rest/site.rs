//! `GET /pgha/site`, by which the agents of two sites watch each other, and the key `site` of `GET /pgha`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    types::{
        address::Address,
        lsn::{Lsn, Timeline, TimelineHistory},
        name::{NodeName, SlotName, SystemId},
    },
    wire::{
        codec::document,
        site::{Generation, Mode, SiteRecord},
    },
};

/// What one member knows of its site.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SiteReport {
    /// The cluster's system identifier.
    pub system_id: Option<SystemId>,
    /// `pgha/site` as last seen, which may be long ago.
    pub record: Option<SiteRecord>,
    /// Set if this member is the primary and has recorded its timeline.
    pub primary: Option<SitePrimary>,
    /// Set if this member is the standby leader and its PostgreSQL runs.
    pub standby_leader: Option<StandbyLeader>,
}

document!(SiteReport, "the body of /pgha/site", "a JSON object with `record`");

/// A primary that a standby cluster can follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SitePrimary {
    /// Where its PostgreSQL listens.
    pub address: Address,
    /// Its timeline.
    pub timeline: Timeline,
    /// The history of that timeline.
    pub history: TimelineHistory,
    /// The end of its flushed WAL.
    pub position: Lsn,
    /// `pg_rewind` must wait for its first checkpoint.
    #[serde(default)]
    pub checkpoint_pending: bool,
    /// The timeline that the last restore of its cluster began.
    #[serde(default)]
    pub restored: Option<Timeline>,
    /// `confirmed_flush_lsn` of its logical slots; [`Lsn::INVALID`] for one that is lost.
    #[serde(default)]
    pub logical_slots: BTreeMap<SlotName, Lsn>,
}

/// The member that a site switchover would promote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyLeader {
    /// Its name.
    pub name: NodeName,
    /// Its timeline.
    pub timeline: Timeline,
    /// The end of the WAL that it has replayed.
    pub replayed: Lsn,
    /// Why it cannot be promoted.
    #[serde(default)]
    pub obstacle: Option<String>,
    /// It does not reach the other site's agents, so it would not see their token.
    #[serde(default)]
    pub is_cut_off: bool,
    /// The permanent logical slots of which it has a usable copy.
    #[serde(default)]
    pub logical_slots: BTreeSet<SlotName>,
}

/// A site's role and this member's lag, for operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct SiteStatus {
    /// This site's mode.
    pub mode: Mode,
    /// The newest generation that it knows.
    pub generation: Generation,
    /// The other site's mode, if it is a pgha cluster and responds.
    #[serde(default)]
    pub other_mode: Option<Mode>,
    /// The other site's primary, if it responds.
    #[serde(default)]
    pub source: Option<Address>,
    /// On a standby site: the WAL that this member has not replayed, of what the source had when it last responded.
    #[serde(default)]
    pub lag_bytes: Option<u64>,
    /// On a standby site: the time since this member was last known to have all of the source's WAL.
    #[serde(default)]
    pub lag_ms: Option<u64>,
    /// Why the other site does not respond.
    #[serde(default)]
    pub failure: Option<String>,
}
