//! Queries the other members for their WAL positions, and checks whether the leader is reachable.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join, join_all};
use pgha_client::Client;
use pgha_core::observation::{Dcs, PeerAnswers, PeerPosition};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_host::clock;
use tokio::time::timeout;

use super::agent::Agent;
use super::observed::LoopInput;
use crate::peer_client::{client, lives, status};

impl Agent {
    /// A client for another member's agent.
    pub(super) fn agent_of(&self, input: &LoopInput, name: &NodeName) -> Option<Client> {
        client(input.documents.members.get(name)?, &self.context.reloadable.current())
    }

    /// Queries the positions of these members. If the leader is among them, it counts as reachable if its agent or its
    /// PostgreSQL responds to this member or to any other.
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
        let leader = documents.leader.as_ref().filter(|name| names.contains(*name));
        // Only the leader's PostgreSQL is probed, so that a hung standby delays nothing.
        let is_mute = async {
            let Some((name, member)) = leader.and_then(|name| Some((name, members.get(name)?))) else { return false };
            let others = members.iter().filter(|(other, _)| *other != me && *other != name);
            let witnesses = others.map(|(_, other)| async {
                let Some(other) = client(other, &live) else { return false };
                timeout(patience, other.witness(name)).await.is_ok_and(|answer| answer.is_ok())
            });
            let (lives, heard) = join(lives(member, &live, patience), join_all(witnesses)).await;
            !lives && !heard.contains(&true)
        };
        let (answers, is_mute) = join(join_all(answers), is_mute).await;
        let positions: BTreeMap<_, _> = answers.into_iter().flatten().collect();
        let silent: BTreeSet<_> = names.iter().filter(|name| !positions.contains_key(*name)).cloned().collect();
        let mute = leader.filter(|_| is_mute).cloned().into_iter().collect();
        // A slightly late renewal is not worth a log line.
        if leader.is_some() && names.len() == 1 && !is_mute {
            tracing::debug!(?leader, "the leader is reachable");
        } else {
            tracing::info!(?positions, ?silent, ?mute, "queried the other members");
        }
        PeerAnswers { asked, positions, silent, mute }
    }
}
