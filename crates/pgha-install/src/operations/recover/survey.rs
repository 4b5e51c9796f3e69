//! Collects what a recovery is judged by: the survivors' state, the end of the archive, and signs of life of the lost hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use pgha_client::Client;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::{ClusterConfig, PghaStatus};
use pgha_inventory::model::{Cluster, Host, REST_PORT, ZOOKEEPER_TLS_PORT};

use super::assessment::Survivor;
use crate::engine::outcome::Outcome;
use crate::engine::stages::{self, Hosts};
use crate::host::agent::Agent;
use crate::host::facts::Facts;
use crate::host::files;
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::host::scripts::OPEN_PORTS;
use crate::host::sql::Psql;
use crate::output::event::{Event, Failure};

pub(super) const STEP: &str = "check";
/// Names the lost hosts from the retirement of the old ensemble until the cluster works again.
pub(super) const UNDERWAY: &str = "/var/lib/pgha-install/recovering";
const KNOWN_CLUSTER: &str = "/var/lib/pgha/cluster.json";
const KNOWN_SETTINGS: &str = "/var/lib/pgha/config.json";
const AGENT_TIMEOUT: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(30);
const RESTARTPOINT_TIMEOUT: Duration = Duration::from_secs(3600);

/// The facts of the survivors, which must all be reachable.
pub(super) async fn gather(hosts: &Hosts<'_>) -> Result<BTreeMap<String, Facts>, Outcome> {
    let mut all = stages::gather_reachable(hosts).await?;
    if !hosts.all_reachable() {
        let cause = "a host that is not named as lost is unreachable".to_owned();
        let hint = Some("start it, or name it too".to_owned());
        return Err(hosts.fail(Failure { host: None, step: STEP.to_owned(), cause, hint }));
    }
    // An agent without ZooKeeper still lists the lost members, which preflight would take for running ones.
    for facts in all.values_mut() {
        facts.members.clear();
    }
    stages::query_sources(hosts, &mut all).await?;
    Ok(all)
}

/// The agent's last decision, if it answers.
pub(super) async fn status(member: &Remote<'_>) -> Result<Option<PghaStatus>, Failure> {
    let reply = Agent::new(&member.session, AGENT_TIMEOUT).query(Client::pgha).await;
    Ok(reply.map_err(|error| member.broken("query the agent", &error))?.answer())
}

/// How far a standby has replayed, or why it does not say.
///
/// Without a WAL receiver, the agent takes the timeline from `pg_control`, which lags until a page is written. A `CHECKPOINT`
/// that finds no new checkpoint record updates it (`CreateRestartPoint`), hence two.
pub(super) async fn replayed(
    member: &Remote<'_>,
    cluster: &Cluster,
) -> Result<Result<(Timeline, Lsn), String>, Failure> {
    let sql = "CHECKPOINT; CHECKPOINT; \
               SELECT greatest(timeline_id, min_recovery_end_timeline), pg_last_wal_replay_lsn() - '0/0'::pg_lsn \
               FROM pg_control_checkpoint(), pg_control_recovery();";
    let psql = Psql::member(cluster).timeout(RESTARTPOINT_TIMEOUT);
    let output = psql.output(member, "read the replay position", sql).await?;
    let row = output.stdout.trim().split_once('|');
    let position = row.and_then(|(timeline, lsn)| Some((Timeline(timeline.parse().ok()?), Lsn(lsn.parse().ok()?))));
    Ok(position.ok_or_else(|| format!("its timeline is unknown: {}", output.error_summary())))
}

/// Fails for a member that does not know the cluster: in an empty ensemble, it might initialize a new one.
pub(super) async fn survivor(member: &Remote<'_>, all: &BTreeMap<String, Facts>) -> Result<Survivor, Failure> {
    let files = files::read(&member.session, &[KNOWN_CLUSTER, KNOWN_SETTINGS]).await;
    let files = files.map_err(|error| member.broken(STEP, &error))?;
    let facts = all.get(&member.name()).filter(|facts| Manifest::of(facts).is_some());
    let Some((facts, known)) = facts.zip(files.get(KNOWN_CLUSTER)) else {
        let cause = format!("it is not a member of the cluster yet: it lacks a manifest or {KNOWN_CLUSTER}");
        let hint = Some("add new members after the recovery".to_owned());
        return Err(Failure { hint, ..member.failure(STEP, cause) });
    };
    let config = files.get(KNOWN_SETTINGS).and_then(|bytes| ClusterConfig::parse(bytes).ok());
    Ok(Survivor {
        name: member.name(),
        known: serde_json::from_slice(known).unwrap_or_default(),
        synchronous: facts.synchronous.clone(),
        serves: facts.is_primary(),
        position: status(member).await?.and_then(|it| it.timeline.zip(it.position)),
        config,
    })
}

/// Reports the end of the archive as `member` sees it, and returns its highest timeline. A part of it may be lost too.
pub(super) async fn archive(hosts: &Hosts<'_>, member: &Remote<'_>) -> Option<Timeline> {
    let what = format!("the listing of the archive, for up to {} s if a repository is down", TIMEOUT.as_secs());
    hosts.reporter.report(&Event::Waiting { what });
    let mut agent = Agent::new(&member.session, TIMEOUT);
    let reply = tokio::time::timeout(TIMEOUT, agent.query(Client::backups)).await;
    let catalog = reply.ok().and_then(|reply| reply.ok()?.answer()).map(|backups| backups.catalog);
    let windows = catalog.iter().flat_map(|catalog| &catalog.windows);
    let end = windows.filter_map(|window| Some((window.timeline, window.spans.last()?.to_lsn))).max();
    hosts.remark(match end {
        Some((timeline, lsn)) => format!("the archive ends on timeline {timeline} at LSN {lsn}"),
        None => format!("the end of the archive is unknown: {} cannot list it", member.name()),
    });
    catalog?.stray_timelines.into_iter().chain(end.map(|(timeline, _)| timeline)).max()
}

/// Fails if `survivor` can connect to a service of `lost`, which only the control node may be unable to reach.
pub(super) async fn require_silent(survivor: &Remote<'_>, lost: &Host, postgres_port: u16) -> Result<(), Failure> {
    let ports = [postgres_port, REST_PORT, ZOOKEEPER_TLS_PORT].map(|port| port.to_string());
    let command = OPEN_PORTS.command([lost.cluster_address.to_string()].into_iter().chain(ports));
    let output = survivor.run(STEP, &command, &[], TIMEOUT).await?;
    match output.stdout.lines().next() {
        Some(port) => Err(still_answers(lost, &format!("{} on port {port}", survivor.name()))),
        None => Ok(()),
    }
}

pub(super) fn still_answers(lost: &Host, how: &str) -> Failure {
    Failure {
        host: Some(lost.name.to_string()),
        step: STEP.to_owned(),
        cause: format!("it is named as lost, but still answers {how}"),
        hint: Some("power it off, or do not name it".to_owned()),
    }
}
