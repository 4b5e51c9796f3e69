//! What the source and the cluster report at one moment, and whether the primary may move. No I/O.

use std::collections::BTreeSet;
use std::ops::Deref;

use pgha_commands::adopt::{Activity, Mark, State};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::SlotName;
use pgha_core::wire::{Mode, SiteRequest, Token};

use super::task::Way;
use crate::engine::site::state::Site;
use crate::output::event::{Failure, refusal};

/// For a server of the source that does not follow the cluster.
pub(super) const REPAIR: &str = "see its PostgreSQL log. If it has diverged in a failover or lacks WAL, clone it again with \
    pg_basebackup, as in \"If the source does not follow\" in docs/guides/migration.md; --finish needs no repair";

#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) name: String,
    /// In place, a member need not be part of the source.
    pub(super) is_source: bool,
    pub(super) state: State,
}

impl Deref for Server {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl Server {
    pub(super) fn runs(&self) -> bool {
        self.activity != Activity::Stopped
    }

    /// In place: whether its agent can start.
    pub(super) fn is_managed(&self) -> bool {
        self.has(Mark::Linked) || !self.is_source
    }

    /// Whether it has data that would start as a primary.
    pub(super) fn would_write(&self) -> bool {
        self.newest.is_some() && !self.has(Mark::Signal)
    }

    /// The request that the cluster must accept before this head is promoted. Fails unless it has all of the cluster's WAL.
    pub(super) fn withdrawal(&self, site: &Site) -> Result<SiteRequest, String> {
        let record = site.record().ok_or("no agent answers")?;
        if record.mode != Mode::Standby {
            return Err(format!("the cluster is in mode {}", record.mode));
        }
        let own = self.newest.ok_or_else(|| format!("{} has no data", self.name))?;
        let has_all = match record.token {
            _ if self.activity == Activity::Primary => true,
            Some(token) => self.position.is_some_and(|replayed| token.is_reached(own, replayed)),
            None => !site.members.iter().any(|member| {
                // A server that has never followed the cluster wrote its timeline itself.
                let has_more = self.has(Mark::Following) && member.replayed().0 > self.position;
                member.decision.timeline.is_some_and(|it| it > own || (it == own && has_more))
            }),
        };
        if has_all {
            Ok(record.withdrawal())
        } else {
            Err(format!("{} has not replayed all of the cluster's WAL", self.name))
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Situation {
    pub(super) way: Way,
    /// The source's servers; in place, all members.
    pub(super) servers: Vec<Server>,
    /// In place it is empty, because Patroni answers like an agent.
    pub(super) site: Site,
}

impl Situation {
    pub(super) fn any_has(&self, mark: Mark) -> bool {
        self.servers.iter().any(|server| server.has(mark))
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.is_source)
    }

    pub(super) fn others<'a>(&'a self, head: &'a Server) -> impl Iterator<Item = &'a Server> {
        self.servers.iter().filter(|server| server.name != head.name)
    }

    /// The server that was the primary at the cutover. With new hosts, before that, the source's primary.
    pub(super) fn head(&self) -> Result<&Server, Failure> {
        let is_head = |it: &&Server| match self.way {
            Way::NewHosts => it.may_write() || it.has(Mark::Head),
            Way::InPlace => it.cutover.is_some(),
        };
        let heads: Vec<&Server> = self.sources().filter(is_head).collect();
        match (&heads[..], self.way) {
            ([head], _) => Ok(head),
            (_, Way::InPlace) => Err(refusal(
                "not exactly one host is recorded as the primary of the cutover",
                "restore [[adopt.hosts]], or remove a link to the data directory that pgha has not created",
            )),
            ([], _) => {
                Err(refusal("the source has no primary", "wait for its failover, or add its primary to adopt.hosts"))
            }
            _ => {
                let names = heads.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(" and ");
                let cause = format!("each of {names} is, or would start as, the source's primary");
                Err(refusal(cause, "make all but one of them standbys"))
            }
        }
    }

    /// The only server that would accept writes. A standby with a newer timeline shows that it has been replaced.
    pub(super) fn source_primary(&self) -> Result<&Server, Failure> {
        match self.sources().filter(|it| it.would_write()).collect::<Vec<_>>()[..] {
            [only] if only.data.is_some() && only.newest == self.newest() => Ok(only),
            _ => Err(refusal(
                "the source does not have exactly one server without standby.signal, on the newest timeline",
                "promote the one with all commits, make the others its standbys, and run again",
            )),
        }
    }

    /// The name of the primary, on whichever side.
    pub(super) fn serving(&self) -> Option<&str> {
        let server = self.servers.iter().find(|it| it.activity == Activity::Primary);
        server.map(|it| it.name.as_str()).or_else(|| self.site.primary().map(|(member, _)| member.name()))
    }

    fn newest(&self) -> Option<Timeline> {
        self.servers.iter().filter_map(|server| server.newest).max()
    }
}

/// In place.
impl Situation {
    /// A server of the source that no longer shows whether it was promoted.
    pub(super) fn emptied(&self) -> Option<&Server> {
        self.sources().find(|server| server.newest.is_none())
    }

    /// Whether any member has been promoted since the cutover.
    pub(super) fn was_promoted(&self) -> bool {
        self.newest() > self.head().ok().and_then(|head| head.cutover)
    }

    /// Each timeline has only one writer.
    pub(super) fn has_all_commits(&self, head: &Server) -> bool {
        head.data.is_some_and(|data| !self.was_promoted() || data.primary_on == self.newest())
    }

    /// After all agents have stopped: whether the source's manager may get the data.
    pub(super) fn before_release(&self) -> Result<(), Failure> {
        let head = self.head()?;
        if let Some(server) = self.servers.iter().find(|it| it.is_managed() && it.runs()) {
            return Err(refusal(format!("PostgreSQL still runs on {}", server.name), "stop it, and run again"));
        }
        if self.has_all_commits(head) {
            return Ok(());
        }
        Err(refusal(format!("a failover has left {} without the newest commits", head.name), "run again"))
    }
}

/// With new hosts.
impl Situation {
    /// Whether every server of the source receives the cluster's WAL and advances its slots.
    pub(super) fn source_follows(&self) -> bool {
        let follows = |it: &Server| it.has(Mark::Following) && it.has(Mark::AdvancesSlots) && it.streams;
        self.site.mode() == Some(Mode::Primary) && self.servers.iter().all(follows)
    }

    /// The token of an interrupted cutover that lacks only the promotion.
    pub(super) fn replayed_token(&self) -> Option<Token> {
        let (head, (_, leader)) = (self.head().ok()?, self.site.require_candidate().ok()?);
        let is_fenced = self.servers.iter().all(|it| !it.may_write() && it.has(Mark::Detached));
        head.token.filter(|token| is_fenced && token.is_reached(leader.timeline, leader.replayed))
    }

    /// The bytes that the standby leader has yet to replay, if it streams from the source's primary.
    pub(super) fn cluster_lag(&self) -> Result<u64, Failure> {
        let (head, (member, leader)) = (self.head()?, self.site.require_standby_leader()?);
        match head.position.filter(|_| head.activity == Activity::Primary) {
            Some(end) if member.streams() && self.site.mode() == Some(Mode::Standby) => {
                Ok(end.ahead_of(leader.replayed))
            }
            Some(_) => Err(refusal(
                format!("the cluster does not stream from {}\n{}", head.name, member.explain()),
                "see `pghactl why` on that member",
            )),
            None => Err(refusal(format!("{} does not run as a primary", head.name), "see its log, and run again")),
        }
    }

    /// Like [`Self::cluster_lag`], if nothing else prevents a cutover.
    pub(super) fn before_cutover(&self, force: bool) -> Result<u64, Failure> {
        let (lag, (_, leader)) = (self.cluster_lag()?, self.site.require_candidate()?);
        if force {
            return Ok(lag);
        }
        let is_missing = |slot: &&String| leader.logical_slots.iter().all(|copy| copy.as_str() != slot.as_str());
        if let Some(slot) = self.head()?.logical_slots.iter().find(is_missing) {
            return Err(refusal(
                format!("{} has no copy of the logical slot {slot}", leader.name),
                "declare it in [postgres.slots], and let its consumer catch up; --force gives the slot up",
            ));
        }
        let Site { members, unreachable, .. } = &self.site;
        if members.len() + unreachable.len() > 1 && !members.iter().any(|it| !it.leads() && it.streams()) {
            return Err(refusal(format!("no standby streams from {}", leader.name), "start one, or add --force"));
        }
        Ok(lag)
    }

    /// The bytes that the head has yet to replay, if it streams from the cluster's primary.
    pub(super) fn source_lag(&self) -> Result<u64, Failure> {
        let (head, (_, primary)) = (self.head()?, self.site.primary().ok_or_else(no_primary)?);
        let replayed = head.position.filter(|_| head.streams).ok_or_else(|| not_streaming(head))?;
        Ok(primary.position.ahead_of(replayed))
    }

    /// Like [`Self::source_lag`], if nothing else prevents the way back.
    pub(super) fn before_return(&self, force: bool) -> Result<u64, Failure> {
        self.site.require_unpaused()?;
        let (lag, head) = (self.source_lag()?, self.head()?);
        if force {
            return Ok(lag);
        }
        // It may be the synchronous standby.
        if let Some(server) = self.servers.iter().find(|it| !it.streams) {
            return Err(not_streaming(server));
        }
        // An invalidated one can be replaced.
        if let Some(slot) = self.unusable_slots(head).find(|slot| !head.invalidated_slots.contains(slot.as_str())) {
            let cause = format!("{} lacks the logical slot {slot}", head.name);
            return Err(refusal(cause, "drop it, or give it up with --force"));
        }
        Ok(lag)
    }

    /// Like [`Self::before_return`] without `force`, once the head has replayed up to `end`.
    pub(super) fn after_replay(&self, end: Lsn) -> Result<u64, Failure> {
        let (lag, head) = (self.before_return(false)?, self.head()?);
        if head.position < Some(end) {
            return Err(refusal(format!("{} has not replayed up to {end}", head.name), "see its PostgreSQL log"));
        }
        Ok(lag)
    }

    /// The valid logical slots of the cluster's leader that are missing or invalidated on `server`.
    pub(super) fn unusable_slots(&self, server: &State) -> impl Iterator<Item = &SlotName> {
        let slots = self.site.primary().into_iter().flat_map(|(_, primary)| &primary.logical_slots);
        let valid = slots.filter(|(_, at)| **at != Lsn::INVALID).map(|(slot, _)| slot);
        // After an interrupted demotion.
        let copies = self.site.standby_leader().into_iter().flat_map(|(_, leader)| &leader.logical_slots);
        // A server that does not answer reports no slots.
        valid.chain(copies).filter(|slot| server.position.is_some() && !server.logical_slots.contains(slot.as_str()))
    }

    /// The slots that consumers have lost now that `promoted` is the primary. While it followed, it dropped those that the cluster
    /// lacked, so an invalidated one counts even if the cluster has no leader to compare with.
    pub(super) fn lost_slots<'a>(&'a self, promoted: &'a State) -> BTreeSet<&'a str> {
        let invalidated = promoted.invalidated_slots.iter().map(String::as_str);
        invalidated.chain(self.unusable_slots(promoted).map(SlotName::as_str)).collect()
    }
}

pub(super) fn no_primary() -> Failure {
    refusal("the cluster has no primary", "see `pghactl why` on a member, and run again")
}

fn not_streaming(server: &Server) -> Failure {
    refusal(format!("{} does not stream", server.name), REPAIR)
}
