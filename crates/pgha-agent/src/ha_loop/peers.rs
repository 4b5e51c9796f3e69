//! Queries the other members for their WAL positions.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{OptionFuture, join, join_all};
use pgha_client::Client;
use pgha_core::observation::{Dcs, PeerAnswers, PeerPosition};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_core::types::upstream::Upstream;
use pgha_host::clock;

use super::agent::Agent;
use super::observed::LoopInput;
use crate::peer_client::{client, status};

impl Agent {
    /// A client for the agent of another member, or of the other site's primary.
    pub(super) fn agent_of(&self, input: &LoopInput, upstream: &Upstream) -> Option<Client> {
        match upstream {
            Upstream::Member(name) => client(input.documents.members.get(name)?, &self.context.reloadable.current()),
            Upstream::Source(address) => self.site_monitor.agent_of(&self.context, address),
        }
    }

    /// Queries the positions of these members. If the leader is the only one, it is also probed.
    pub(super) async fn ask_peers(&self, names: &BTreeSet<NodeName>, input: &LoopInput) -> PeerAnswers {
        let asked = clock::now();
        let patience = self.member.acting().peers(asked).duration();
        let me = &self.member.settings().me;
        let live = self.context.reloadable.current();
        // While ZooKeeper is unreachable, use the members that it last listed.
        let documents = match &input.observation.dcs {
            Dcs::Seen(_) => input.documents.clone(),
            Dcs::Silent { .. } => self.publisher.borrow().documents.clone(),
        };
        let members = &documents.members;
        let answers = names.iter().map(|name| async {
            let status = status(members.get(name)?, &live, patience).await?;
            // The position is at least this recent, because the response came after the request.
            let looked = asked - Millis(status.looked_ms_ago?);
            let (timeline, position) = (status.timeline?, status.position?);
            let (complete, detached, can_lead) = (status.position_complete, status.detached, status.can_lead);
            let (left_after, no_place) = (status.left_after, status.without_place.contains(me));
            Some((
                name.clone(),
                PeerPosition { timeline, position, complete, looked, detached, left_after, can_lead, no_place },
            ))
        });
        // Only the leader's PostgreSQL is probed, so that a hung standby delays nothing.
        let leader = self.member.memory().candidate.evidence.leader().filter(|it| names.iter().eq([*it]));
        let probe = OptionFuture::from(leader.map(|leader| self.probe_leader(leader, members)));
        let (answers, probe) = join(join_all(answers), probe).await;
        let (is_mute, contact) = (probe.is_some_and(|it| !it.responded), probe.map(|it| it.contact));
        let positions: BTreeMap<_, _> = answers.into_iter().flatten().collect();
        let silent: BTreeSet<_> = names.iter().filter(|name| !positions.contains_key(*name)).cloned().collect();
        let mute = leader.filter(|_| is_mute).cloned().into_iter().collect();
        // A slightly late renewal is not worth a log line.
        if leader.is_some() && !is_mute {
            tracing::debug!(?leader, "the leader is reachable");
        } else {
            tracing::info!(?positions, ?silent, ?mute, ?contact, "queried the other members");
        }
        PeerAnswers { asked, positions, silent, mute, contact }
    }
}
