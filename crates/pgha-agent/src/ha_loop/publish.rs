//! What the others see: the member's znode, and the snapshot from which REST answers.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use pgha_core::config::{Config, Reloadable, Tags, Tls, WatchdogMode};
use pgha_core::diagnostics::overrides::Origin;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{Dcs, Observation, Postgres, Role, Watchdog};
use pgha_core::postgres::capacity::WithoutPlace;
use pgha_core::types::name::{NodeName, StreamName};
use pgha_core::types::time::Millis;
use pgha_core::wire::rest::{About, FindingView, PatroniStatus, Replication, Xlog};
use pgha_core::wire::{IsoTime, Member};
use pgha_host::clock;
use pgha_member::announcement::{Position, Standing};
use pgha_member::decode::Documents;

use super::Agent;
use super::observed::Seen;
use super::snapshot::{Published, Told, places};
use crate::context::Context;
use crate::monitors::staleness::{Sample, Staleness};
use crate::postgres::client::heartbeat::{Heartbeat, RoleSeen};
use crate::postgres::config::application_name;

/// The version that Patroni's tools are told. They compare it with the features that a member supports.
pub(crate) const PATRONI_VERSION: &str = "4.1.4";

impl Agent {
    /// Publishes one turn to REST, so that a balancer knows at once; returns what ZooKeeper is to be told.
    pub(super) fn publish(&self, seen: &Seen) -> Member {
        let config = &self.context.config;
        let job = self.job.as_ref().map(|job| job.view().kind);
        let observation = &seen.observation;
        let leader = match &observation.dcs {
            pgha_core::observation::Dcs::Seen(cluster) => Some(cluster),
            pgha_core::observation::Dcs::Silent { .. } => None,
        };
        let (settings, memory) = (self.member.settings(), self.member.memory());
        let standing = Standing::of(settings, memory, observation, &seen.documents, job);
        let mut status = status(config, &self.context.live.now().settings.tags, seen, &standing, self.watchdog.state());
        for row in &mut status.replication {
            if let Some(name) = self.settings_care.role(&row.usename) {
                row.usename.clone_from(name);
            }
        }
        status.scheduled_restart = self.schedule.announced();
        status.failsafe_mode_is_active = {
            let reason = self.reason.as_ref().map(|(reason, _)| reason);
            matches!(reason, Some(Reason::Failsafe | Reason::Promised { .. }))
        };
        let mut member = member(config, seen, &status);
        standing.tell(&mut member);
        member.pgha_boot.clone_from(&self.boot);
        member.pgha_own_settings = own_settings(config, &self.context.live.now().settings, observation);
        member.pgha_tablespaces.clone_from(self.probe.tablespaces());
        let documents = match leader {
            Some(_) => seen.documents.clone(),
            None => self.publisher.borrow().documents.clone(),
        };
        let published = Published {
            at: clock::now(),
            name: settings.me.clone(),
            timing: settings.timing,
            service: self.member.service(),
            epoch: leader.map(|cluster| cluster.epoch.epoch),
            stopping: self.context.stopping.clone(),
            running: seen.heartbeat.is_some() || matches!(observation.postgres, Postgres::Refusing { .. }),
            staleness: self.staleness(seen, &documents),
            reason: self.reason.clone(),
            findings: self.findings.clone(),
            watchdog: self.watchdog_words(),
            archiver: seen.heartbeat.as_ref().map(|heartbeat| heartbeat.archiver).unwrap_or_default(),
            status_text: status.render().into(),
            status,
            documents,
            job,
            failed_job: self.failed_job.clone(),
            position: Position::of(&observation.postgres).map(|at| Told {
                at,
                detached: memory.candidate.is_detached(),
                left_after: memory.candidate.signs.left_after(),
                looked: seen.looked,
            }),
            without_place: without_place(&settings.me, seen),
            places: places(seen.heartbeat.as_ref()),
            slots: (seen.heartbeat.iter().flat_map(|heartbeat| &heartbeat.slot_details))
                .map(|(name, details)| (name.clone(), details.safe_bytes))
                .collect(),
            can_lead: standing.can_lead,
            patience: memory.candidate.patience(settings),
            takeover: self.way.last(),
            promise: observation.promise.clone(),
            capacity: member.pgha_capacity.clone(),
            wanted_capacity: self.context.conf.wanted_capacity(),
            own_settings: member.pgha_own_settings.clone(),
            zookeeper: self.zookeeper.health(),
        };
        self.publisher.send_replace(Arc::new(published));
        if self.job.is_none() {
            // Not before: what was published until now may still say that Postgres serves.
            self.context.stopping.store(false, Ordering::Relaxed);
        }
        member
    }

    fn staleness(&self, seen: &Seen, documents: &Documents) -> Staleness {
        let (leader, in_zookeeper) = (documents.status.optime, matches!(seen.observation.dcs, Dcs::Seen(_)));
        let (written, replayed, streams) = match seen.heartbeat.as_ref().map(|heartbeat| &heartbeat.role) {
            Some(RoleSeen::Standby { standby, .. }) if standby.streaming => {
                (leader.max(standby.received), Some(standby.replayed), true)
            }
            Some(RoleSeen::Standby { standby, .. }) => (leader, Some(standby.replayed), false),
            Some(RoleSeen::Primary(primary)) => (primary.flushed, Some(primary.flushed), true),
            None => (leader, None, false),
        };
        let sample =
            Sample { written, replayed, informed: in_zookeeper || streams, led: streams || documents.leader.is_some() };
        self.context.staleness.lock().unwrap_or_else(PoisonError::into_inner).observe(clock::now(), sample)
    }

    /// `off`, `ready`, `armed`, or what is wrong with it.
    fn watchdog_words(&self) -> Cow<'static, str> {
        let required = self.member.settings().watchdog_required;
        match self.watchdog.state() {
            Watchdog::Off => "off".into(),
            Watchdog::Armed => "armed".into(),
            Watchdog::Ready => "ready".into(),
            Watchdog::Unusable => {
                let word = if required { "unusable, but required" } else { "none" };
                self.watchdog.trouble().map_or(word.into(), |why| format!("{word}: {why}").into())
            }
        }
    }
}

/// Members that have no place on this primary. Where all connections that are not reserved are taken, `pg_rewind` finds none: that
/// concerns whoever does not stream.
fn without_place(me: &NodeName, seen: &Seen) -> BTreeSet<NodeName> {
    let observation = &seen.observation;
    let (Postgres::Running(running), Dcs::Seen(cluster)) = (&observation.postgres, &observation.dcs) else {
        return BTreeSet::new();
    };
    let (Role::Primary(primary), Some(places)) = (&running.role, &observation.places) else {
        return BTreeSet::new();
    };
    let WithoutPlace { slot, sender } = WithoutPlace::of(me, cluster, primary, places);
    let streams = |name: &NodeName| primary.senders.iter().any(|sender| cluster.standby_at(sender) == Some(name));
    let others = cluster.members.keys().filter(|name| places.is_full() && *name != me && !streams(name)).cloned();
    slot.into_iter().chain(sender).chain(others).collect()
}

fn status(config: &Config, tags: &Tags, seen: &Seen, standing: &Standing, watchdog: Watchdog) -> PatroniStatus {
    let heartbeat = seen.heartbeat.as_ref();
    let settings = seen.documents.config.as_ref().map(|config| config.settings().clone()).unwrap_or_default();
    let replication_state = match heartbeat.map(|it| &it.role) {
        Some(RoleSeen::Standby { standby, .. }) if standby.paused => Some("replay paused"),
        Some(RoleSeen::Standby { standby, .. }) if standby.streaming => Some("streaming"),
        _ => None,
    };
    let mut status = PatroniStatus::bare(standing.state.clone(), standing.role.clone());
    status.postmaster_start_time = heartbeat.map(|heartbeat| heartbeat.started.clone());
    status.server_version = heartbeat.map(|heartbeat| heartbeat.version);
    status.xlog = heartbeat.map(xlog);
    status.timeline = timeline(seen);
    status.sync_standby = seen.documents.sync.has_standby(&config.name);
    status.replication_state = replication_state.map(str::to_owned);
    status.replication = heartbeat.map(|heartbeat| replication(heartbeat, &seen.documents)).unwrap_or_default();
    status.pause = settings.pause;
    status.cluster_unlocked = seen.documents.leader.is_none();
    status.dcs_last_seen = match &seen.observation.dcs {
        pgha_core::observation::Dcs::Seen(_) => u64::try_from(jiff::Timestamp::now().as_second()).ok(),
        pgha_core::observation::Dcs::Silent { .. } => None,
    };
    status.tags = standing.tags(tags);
    status.database_system_identifier = seen.observation.postgres.system_id();
    status.pending_restart = heartbeat.is_some_and(|heartbeat| heartbeat.pending_restart);
    status.watchdog_failed = watchdog == Watchdog::Unusable && config.watchdog.mode == WatchdogMode::Required;
    status.patroni = Some(About {
        version: PATRONI_VERSION.to_owned(),
        scope: config.cluster.to_string(),
        name: Some(config.name.to_string()),
    });
    status
}

/// Standbys of members under their members' names.
fn replication(heartbeat: &Heartbeat, documents: &Documents) -> Vec<Replication> {
    let member = |row: &Replication| {
        let stream = StreamName::parse(&row.application_name)?;
        let (name, member) = documents.members.get_key_value(stream.member())?;
        (member.pgha_stream.as_ref() == Some(&stream)).then(|| name.to_string())
    };
    let named = |row: &Replication| member(row).map(|name| Replication { application_name: name, ..row.clone() });
    heartbeat.replication.iter().map(|row| named(row).unwrap_or_else(|| row.clone())).collect()
}

fn xlog(heartbeat: &Heartbeat) -> Xlog {
    match &heartbeat.role {
        RoleSeen::Primary(primary) => Xlog::Primary { location: primary.flushed },
        RoleSeen::Standby { standby, replayed_at, .. } => Xlog::Standby {
            received_location: Some(standby.received),
            replayed_location: Some(standby.replayed),
            replayed_timestamp: replayed_at.clone(),
            paused: standby.paused,
        },
    }
}

fn timeline(seen: &Seen) -> Option<pgha_core::types::lsn::Timeline> {
    match &seen.observation.postgres {
        Postgres::Running(running) => Some(running.timeline),
        _ => None,
    }
}

fn member(config: &Config, seen: &Seen, status: &PatroniStatus) -> Member {
    let conn_url = format!("postgres://{}/postgres", config.postgres.advertise);
    let mut member = Member {
        state: status.state.clone(),
        role: status.role.clone(),
        version: PATRONI_VERSION.to_owned(),
        pgha_capacity: seen.heartbeat.as_ref().map(|heartbeat| heartbeat.capacity.clone()).unwrap_or_default(),
        pgha_stream: application_name::current(&config.run_dir),
        pgha_tls: config.postgres.tls.is_some(),
        tags: status.tags.clone(),
        pending_restart: status.pending_restart,
        xlog_location: status.xlog.as_ref().map(Xlog::furthest),
        replication_state: status.replication_state.clone(),
        timeline: status.timeline,
        scheduled_restart: status.scheduled_restart.clone(),
        pause: status.pause,
        ..Member::at(conn_url, config.api_url())
    };
    if matches!(seen.observation.postgres, Postgres::Refusing { .. })
        && let Some(said) = seen.documents.members.get(&config.name).filter(|said| said.role == member.role)
    {
        // What was so when it last let the agent in: others go by it.
        member.xlog_location = said.xlog_location;
    }
    if let Some(RoleSeen::Standby { standby, .. }) = seen.heartbeat.as_ref().map(|heartbeat| &heartbeat.role) {
        member.receive_lsn = Some(standby.received);
        member.replay_lsn = Some(standby.replayed);
    }
    member
}

/// Settings for which the cluster's values do not count here.
fn own_settings(config: &Config, settings: &Reloadable, observation: &Observation) -> BTreeSet<String> {
    let by_hand = observation.settings.iter().filter(|it| it.origin == Origin::AlterSystem && !it.is_overridden());
    let names = settings.parameters.keys().map(|name| name.to_ascii_lowercase());
    let tls = config.postgres.tls.iter().flat_map(|_| Tls::SETTINGS).map(str::to_owned);
    names.chain(by_hand.map(|setting| setting.name.to_ascii_lowercase())).chain(tls).collect()
}

/// For `GET /pgha`.
pub(crate) fn pgha_status(context: &Context, published: &Published) -> pgha_core::wire::rest::PghaStatus {
    let now = clock::now();
    let promise = published.promise.as_ref().filter(|promise| promise.holds(now));
    let (reason, code, since) = match &published.reason {
        Some((reason, since)) => (reason.to_string(), reason.code(), *since),
        None => ("the agent has just started".to_owned(), "starting", jiff::Timestamp::now()),
    };
    pgha_core::wire::rest::PghaStatus {
        name: published.name.clone(),
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        boot: context.promises.boot().mark(),
        reason,
        code: code.to_owned(),
        since: IsoTime::utc(since),
        epoch: published.epoch,
        lease_ms: published
            .service
            .lease
            .filter(|_| published.service.leads)
            .map(|l| l.fence_at(&published.timing).since(now).0),
        watchdog: published.watchdog.clone().into_owned(),
        timeline: published.position.map(|position| position.at.timeline),
        position: published.position.map(|position| position.at.lsn),
        position_complete: published.position.is_some_and(|position| position.at.complete),
        detached: published.position.is_some_and(|position| position.detached),
        left_after: published.position.and_then(|position| position.left_after),
        without_place: published.without_place.clone(),
        looked_ms_ago: published.position.map(|position| now.since(position.looked).0),
        can_lead: published.can_lead,
        patience_ms: published.patience.map(|patience| patience.0),
        takeover: published.takeover.as_deref().cloned(),
        promised: promise.map(|promise| (promise.to.clone(), promise.until.since(now).0)),
        capacity: published.capacity.clone(),
        wanted_capacity: published.wanted_capacity.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect(),
        own_settings: published.own_settings.clone(),
        balancers: context.balancers.asking(now, Millis(published.timing.ttl.0 / 4)),
        findings: published.findings.iter().map(|(finding, since)| FindingView::new(finding, *since)).collect(),
        zookeeper: Some(published.zookeeper.view(&published.timing)),
    }
}
