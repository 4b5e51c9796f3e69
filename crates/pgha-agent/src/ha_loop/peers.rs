//! Asks other members how far they are, and whether a leader lives.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join, join_all, select};
use pgha_client::{Client, ClientError};
use pgha_core::config::join_host_port;
use pgha_core::observation::{Dcs, PeerAnswers, PeerPosition};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_core::wire::Member;
use pgha_core::wire::rest::PghaStatus;
use pgha_host::clock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Agent;
use super::observed::Seen;
use crate::config::reloadable::Current;

impl Agent {
    /// A client for another member's agent.
    pub(super) fn agent_of(&self, seen: &Seen, name: &NodeName) -> Option<Client> {
        client(seen.documents.members.get(name)?, &self.context.live.now())
    }

    /// Asks members how far they are. Where the leader is one of them its agent or its Postgres may answer; or another member hears of
    /// it, from which this one is cut off.
    pub(super) async fn ask_peers(&self, names: &BTreeSet<NodeName>, seen: &Seen) -> PeerAnswers {
        let asked = clock::now();
        let patience = self.member.acting().peers(asked).duration();
        let me = &self.member.settings().me;
        let live = self.context.live.now();
        // While ZooKeeper is silent, as it last showed them.
        let documents = match &seen.observation.dcs {
            Dcs::Seen(_) => seen.documents.clone(),
            Dcs::Silent { .. } => self.publisher.borrow().documents.clone(),
        };
        let members = &documents.members;
        let answers = names.iter().map(|name| async {
            let status = status(members.get(name)?, &live, patience).await?;
            // It looked so long before it answered, and it answered after it was asked.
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
        // Of the leader alone: nobody else need wait for a Postgres that hangs.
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
        // A renewal that is a little late is no event.
        if leader.is_some() && names.len() == 1 && !is_mute {
            tracing::debug!(?leader, "the leader is reachable");
        } else {
            tracing::info!(?positions, ?silent, ?mute, "queried the other members");
        }
        PeerAnswers { asked, positions, silent, mute }
    }
}

/// Whether anything of a member answers within `patience`: its agent or its Postgres.
pub(crate) async fn lives(member: &Member, live: &Current, patience: Duration) -> bool {
    let agent = async { status(member, live, patience).await.is_some() };
    match select(pin!(greets(member, patience)), pin!(agent)).await {
        Either::Left((false, other)) => other.await,
        Either::Right((false, other)) => other.await,
        Either::Left((true, _)) | Either::Right((true, _)) => true,
    }
}

/// What a member's agent says of itself.
pub(crate) async fn status(member: &Member, live: &Current, patience: Duration) -> Option<PghaStatus> {
    timeout(patience, client(member, live)?.pgha()).await.ok()?.ok()
}

/// Speaks to a member's agent.
fn client(member: &Member, live: &Current) -> Option<Client> {
    let (host, port) = member.api_address()?;
    agent_at(&join_host_port(&host, port), live).ok()
}

/// Speaks to the agent at `host:port`, as one agent to another.
pub(super) fn agent_at(address: &str, live: &Current) -> Result<Client, ClientError> {
    let (client, secrets) = (Client::new(address)?, &live.secrets);
    Ok(client.with_credentials(&secrets.rest_username, &secrets.rest_password).encrypted(live.encryption()))
}

/// Whether a member's Postgres answers who connects: it says in a byte whether it speaks TLS (`SSLRequest`, the manual's section
/// "Message Flow").
async fn greets(member: &Member, patience: Duration) -> bool {
    const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
    let Some(address) = member.postgres_address() else { return false };
    let greeting = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&SSL_REQUEST).await?;
        stream.read_u8().await.map(drop)
    };
    timeout(patience, greeting).await.is_ok_and(|answer: io::Result<()>| answer.is_ok())
}
