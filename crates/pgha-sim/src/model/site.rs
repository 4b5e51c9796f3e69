//! What a site and its agents know of the other site.

use std::rc::Rc;

use pgha_core::{
    types::{address::Address, time::Instant},
    wire::{Generation, rest::SiteReport},
};

use super::wal::Position;
use crate::time::Time;

/// An upstream from this number on is a host of the other site.
pub const REMOTE: usize = 100;

/// The address of a host, whose port is its number as an upstream of the other site.
pub fn address(host: usize) -> Option<Address> {
    Address::try_from(format!("site:{}", REMOTE + host)).ok()
}

/// The state of one of two sites.
#[derive(Debug, Default)]
pub struct Site {
    /// It began as a standby cluster.
    pub is_second: bool,
    /// The link to the other site is cut until then.
    pub cut_until: Time,
    /// Its last promotion, and whether that was by a token.
    pub promoted: Option<(Generation, bool)>,
    /// The end of the WAL when it last issued a token.
    pub demoted_at: Option<Position>,
    /// It had healed at the last check.
    pub is_healed: bool,
}

/// An agent's requests to one agent of the other site.
#[derive(Debug, Clone, Default)]
pub struct Watch {
    /// The latest response, unless a request has failed since.
    pub report: Option<Rc<SiteReport>>,
    /// When a request last ended, by the host's clock.
    pub checked: Option<Instant>,
    /// When the next one ends.
    pub due: Option<Time>,
}
