//! Znode `pgha/site`: whether this cluster has a primary or is a standby cluster, and the requests that change that.
//!
//! ```text
//!            demote             token                 the other site's token
//!  Primary ─────────► Demoting ───────► Standby ─────────────────────────────► Primary
//!     │                                  ▲  │ promote                             ▲
//!     └───────────────► Fenced ──────────┘  └─────────► Promoting ────────────────┘
//!      newer generation          rejoin
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use super::codec::{self, document};
use crate::types::{
    lsn::{Lsn, Timeline},
    name::{Epoch, NodeName, SlotName},
};

/// The start of a standby leader's `application_name` at the source. No member's name begins like this.
pub const STREAM_PREFIX: &str = "_pgha_site_";

/// The physical slot that a primary site keeps for the other site.
pub fn slot() -> SlotName {
    SlotName::constant("_pgha_site")
}

/// The `application_name` of this standby leader at the source.
pub fn stream_name(standby_leader: &NodeName) -> String {
    format!("{STREAM_PREFIX}{standby_leader}")
}

/// The name of the server among `site.hosts` that streams from this cluster's primary; see [`stream_name`].
pub fn follower() -> NodeName {
    NodeName::constant("source")
}

/// What the leader of a cluster is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The primary.
    #[default]
    Primary,
    /// The primary, which is asked to hand over to the other site.
    Demoting,
    /// A standby leader, which follows the source.
    Standby,
    /// A standby leader that is asked to become the primary without a token.
    Promoting,
    /// A standby leader that keeps its data as it is, because the other site was promoted without a token.
    Fenced,
}

impl Mode {
    /// Whether no member may accept writes.
    pub fn is_standby(self) -> bool {
        !matches!(self, Self::Primary | Self::Demoting)
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary => "primary",
            Self::Demoting => "demoting",
            Self::Standby => "standby",
            Self::Promoting => "promoting",
            Self::Fenced => "fenced",
        })
    }
}

/// Increases with each promotion of a site. Of two primary sites, the one with the lower generation is fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct Generation(pub u32);

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The generations and timeline IDs that a site may begin, so that two sites without contact never choose the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Parity {
    /// The first site's.
    Odd,
    /// The second site's.
    Even,
}

impl Parity {
    /// The other site's.
    #[must_use]
    pub fn opposite(self) -> Self {
        match self {
            Self::Odd => Self::Even,
            Self::Even => Self::Odd,
        }
    }

    /// Whether a site of this parity has begun the generation.
    pub fn owns(self, generation: Generation) -> bool {
        self.round_up(generation.0) == generation.0
    }

    /// The next generation of this parity.
    pub fn generation_after(self, generation: Generation) -> Generation {
        Generation(self.round_up(generation.0.saturating_add(1)))
    }

    /// The lowest timeline ID of this parity from `timeline` on.
    pub fn timeline_from(self, timeline: Timeline) -> Timeline {
        Timeline(self.round_up(timeline.0))
    }

    fn round_up(self, number: u32) -> u32 {
        number.saturating_add(u32::from(number.is_multiple_of(2) != (self == Self::Even)))
    }
}

/// The proof that the primary of a generation has shut down permanently, and the end of its WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The primary's timeline.
    pub timeline: Timeline,
    /// The start of its shutdown checkpoint record.
    pub checkpoint: Lsn,
    /// The highest timeline ID that its site has reserved.
    pub reserved: Timeline,
}

impl Token {
    /// Whether a standby has replayed the shutdown checkpoint. `replayed` is the end of a whole record.
    pub fn is_reached(&self, timeline: Timeline, replayed: Lsn) -> bool {
        timeline == self.timeline && replayed > self.checkpoint
    }
}

/// The mode of a cluster. One that never had another site has no record, and is in [`Mode::Primary`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteRecord {
    /// What its leader is.
    pub mode: Mode,
    /// The newest generation that it knows, of either site.
    pub generation: Generation,
    /// Which generations are its own.
    pub parity: Parity,
    /// The other site follows a primary of this one, which keeps a slot for it.
    #[serde(default)]
    pub paired: bool,
    /// From a demotion until the other site is known to be promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// The token of a source without agents. The standby leader is promoted once it has replayed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited: Option<Token>,
    /// The epoch of the primary that is asked to hand over. A later one cancels the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Epoch>,
    /// The demotion interrupts long transactions through a pooler, and gives up logical slots without a copy.
    #[serde(default, skip_serializing_if = "codec::is_false")]
    pub force: bool,
    /// An operator has allowed a rewind to the source's current history, whatever that discards.
    #[serde(default, skip_serializing_if = "codec::is_false")]
    pub rejoin: bool,
    /// Why the last demotion was canceled, or the awaited token was discarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

document!(SiteRecord, "znode `pgha/site`", "a JSON object with `mode`, `generation` and `parity`");

/// The body of `POST /pgha/site`. A request that arrives after another promotion is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteRequest {
    /// What to do.
    pub action: SiteAction,
    /// The current generation for `demote` and `rejoin`; the new one for `promote` and `yield`.
    pub generation: Generation,
    /// See [`SiteRecord::force`] and [`SiteAction::Yield`].
    #[serde(default)]
    pub force: bool,
    /// With `promote`: the end of the stopped source's WAL. The mode stays `standby` until that is replayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
}

document!(SiteRequest, "the site request", "a JSON object with `action` and `generation`");

/// A change of the mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteAction {
    /// Hand over to the other site. The agents of both sites complete or cancel that by themselves.
    Demote,
    /// Become the primary site, at once or after the request's token.
    Promote,
    /// The other site is about to be promoted: use no earlier token. With `force`, a primary site accepts it too, and is fenced.
    Yield,
    /// Follow the source, and rewind if necessary.
    Rejoin,
}

impl SiteRecord {
    /// A record without a request in progress.
    pub fn new(mode: Mode, generation: Generation, parity: Parity) -> Self {
        Self {
            mode,
            generation,
            parity,
            paired: false,
            token: None,
            awaited: None,
            epoch: None,
            force: false,
            rejoin: false,
            why: None,
        }
    }

    /// The same site in another mode and generation, without a request in progress.
    #[must_use]
    pub fn changed(&self, mode: Mode, generation: Generation) -> Self {
        Self { paired: self.paired, ..Self::new(mode, generation, self.parity) }
    }

    /// What a member that remembers this record may assume if the znode is lost. A demotion may have issued its token since.
    #[must_use]
    pub fn after_loss(&self) -> Self {
        self.changed(if self.mode == Mode::Demoting { Mode::Fenced } else { self.mode }, self.generation)
    }

    /// This site after it has learned that the other one has begun a newer generation.
    #[must_use]
    pub fn superseded(&self, generation: Generation) -> Self {
        let mode = if self.mode == Mode::Standby { Mode::Standby } else { Mode::Fenced };
        self.changed(mode, generation)
    }

    /// The request that promotes this standby cluster after the source's shutdown checkpoint. It can be repeated.
    pub fn promotion(&self, token: Token) -> SiteRequest {
        let generation = self.parity.generation_after(self.generation);
        SiteRequest { action: SiteAction::Promote, generation, force: false, token: Some(token) }
    }

    /// The request that voids every earlier [`Self::promotion`], even one that has yet to arrive, and this site's own token. The
    /// source may accept writes again only after it has succeeded. A promoted cluster refuses it.
    pub fn withdrawal(&self) -> SiteRequest {
        let generation = self.parity.opposite().generation_after(self.parity.generation_after(self.generation));
        SiteRequest { action: SiteAction::Yield, generation, force: false, token: None }
    }

    /// The record after a request, which can be repeated. `epoch` is the cluster's current one.
    pub fn apply(&self, request: SiteRequest, epoch: Epoch) -> Result<Self, String> {
        let SiteRequest { action, generation, force, token } = request;
        let (is_current, is_newer) = (generation == self.generation, generation > self.generation);
        let is_own = self.parity.owns(generation);
        match (action, self.mode) {
            (SiteAction::Demote, Mode::Primary) if !self.paired => Err("this cluster has no other site".to_owned()),
            (SiteAction::Demote, Mode::Primary) if is_current => {
                Ok(Self { epoch: Some(epoch), force, ..self.changed(Mode::Demoting, generation) })
            }
            (SiteAction::Demote, Mode::Demoting) | (SiteAction::Promote, Mode::Promoting | Mode::Primary)
                if is_current =>
            {
                Ok(self.clone())
            }
            (SiteAction::Promote, Mode::Standby)
                if token.is_some() && generation == self.parity.generation_after(self.generation) =>
            {
                Ok(Self { awaited: token, why: None, ..self.clone() })
            }
            (SiteAction::Promote, mode) if mode.is_standby() && token.is_none() && is_own && is_newer => {
                Ok(self.changed(Mode::Promoting, generation))
            }
            (SiteAction::Yield, mode) if !is_own && generation >= self.generation && (force || mode.is_standby()) => {
                Ok(self.superseded(generation))
            }
            (SiteAction::Rejoin, Mode::Standby | Mode::Fenced) if is_current => {
                Ok(Self { mode: Mode::Standby, rejoin: true, ..self.clone() })
            }
            (_, mode) => Err(format!(
                "the request for generation {generation} does not apply to a site in mode {mode} and generation {}",
                self.generation
            )),
        }
    }
}
