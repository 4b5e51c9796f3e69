//! Findings about streaming replication, synchronous standbys and WAL archiving.

use super::table::Finding;
use crate::decide::{Memory, Settings};
use crate::diagnostics::failure::{Class, Failure};
use crate::observation::{Cluster, Dcs, Failing, Observation, Postgres, Primary, Role};
use crate::types::name::{NodeName, StreamName};
use crate::types::time::{Instant, Millis};
use crate::wire::IsoTime;

/// Streaming or archiving that fails on a running server.
pub(super) fn streaming_or_archiving(observation: &Observation) -> Option<Finding> {
    let Failure { class, why } = match observation.failing.as_ref()? {
        Failing::Streaming(failure) => failure.clone(),
        Failing::Archiving { why, last } => {
            let last = last.map_or_else(|| "none yet".to_owned(), |last| IsoTime::utc(last).to_string());
            return Some(Finding::ArchivingFails { why: why.clone(), last });
        }
    };
    let upstream = match &observation.postgres {
        Postgres::Running(running) => match &running.role {
            Role::Standby(standby) => standby.upstream.clone(),
            Role::Primary(_) => None,
        },
        _ => None,
    };
    let leader = || match &observation.dcs {
        Dcs::Seen(cluster) => cluster.leader.as_ref().map(|leader| leader.name.clone().into()),
        Dcs::Silent { .. } => None,
    };
    let from = upstream.or_else(leader)?;
    Some(match class {
        Class::Crowded => Finding::NoPlace { leader: from },
        Class::Unreachable | Class::Refused | Class::Environment => Finding::StreamRefused { from, why },
        Class::Data | Class::Other => Finding::StreamBroken { from, why },
    })
}

/// Within this time a standby announces its name, and PostgreSQL closes a dead connection (`wal_sender_timeout`).
const ANNOUNCEMENT_DELAY: Millis = Millis::from_secs(15);

/// Connections that use a member's name, or a former `application_name` of its standby, but are not that standby.
pub(super) fn duplicate_names<'a>(
    memory: &'a Memory,
    now: Instant,
    cluster: &'a Cluster,
    primary: &'a Primary,
) -> impl Iterator<Item = Finding> + 'a {
    primary.senders.iter().filter(|sender| cluster.standby_at(sender).is_none()).filter_map(move |sender| {
        let stays =
            || memory.leading.strangers.get(&sender.name).is_some_and(|since| now.since(*since) >= ANNOUNCEMENT_DELAY);
        let stream = StreamName::parse(&sender.name).filter(|_| sender.borrowed || stays());
        let named = |member: &&NodeName| {
            member.as_str().eq_ignore_ascii_case(&sender.name)
                || stream.as_ref().is_some_and(|it| it.member() == *member)
        };
        let member = cluster.members.keys().find(named)?.clone();
        let client = sender.client.clone().unwrap_or_else(|| "this host".to_owned());
        Some(Finding::Namesake { member, client })
    })
}

/// Within this time a standby in another zone restarts and becomes synchronous again.
const ZONE_TOLERANCE: Millis = Millis::from_secs(30);

/// Commits that are protected only within the primary's zone.
pub(super) fn confined_commits(of: &Settings, memory: &Memory, now: Instant) -> Option<Finding> {
    let (since, zone) = (memory.leading.confined_since?, of.zone.clone()?);
    (now.since(since) >= ZONE_TOLERANCE).then_some(Finding::CommitsInOneZone { zone })
}

/// A shorter disk or network stall delays commits, but is not a persistent problem.
const STALL_TOLERANCE: Millis = Millis::from_secs(15);

/// Synchronous standbys that do not confirm WAL, and that no other standby could replace.
pub(super) fn stalled_sync_standbys<'a>(
    memory: &'a Memory,
    now: Instant,
    cluster: &'a Cluster,
) -> impl Iterator<Item = Finding> + 'a {
    let still = memory.leading.unconfirmed.iter().filter(move |(_, still)| now.since(still.since) >= STALL_TOLERANCE);
    let recorded = still.filter(|(name, _)| cluster.sync.standbys.contains(*name));
    recorded.map(|(member, _)| Finding::ConfirmsNothing { member: member.clone() })
}
