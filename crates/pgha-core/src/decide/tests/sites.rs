//! Two sites: the demotion and its token, fencing, and when a standby leader may discard its WAL.

use super::*;
use crate::observation::OtherSite;
use crate::restore::CopyId;
use crate::types::{address::Address, upstream::Upstream};
use crate::wire::rest::{SitePrimary, SiteReport, StandbyLeader};
use crate::wire::site::stream_name;
use crate::wire::{Generation, Mode, Parity, RestoreBody, RestoreRecord, SiteRecord, Token};

const TOKEN: Token = Token { timeline: Timeline(1), checkpoint: Lsn(900), reserved: Timeline(1) };

/// A change of the situation, and a part of the cancellation's text.
type Case = (fn(&mut Site), &'static str);

fn record(mode: Mode, generation: u32, parity: Parity) -> SiteRecord {
    SiteRecord { paired: true, ..SiteRecord::new(mode, Generation(generation), parity) }
}

/// The leader of a site over several loop iterations.
struct Site {
    cluster: Cluster,
    other: SiteReport,
    obs: Observation,
    memory: Memory,
    has_zookeeper: bool,
}

impl Site {
    fn new(ours: SiteRecord, theirs: SiteRecord, postgres: Postgres) -> Self {
        let cluster = Cluster { site: Document::new(Some(ours), 1), ..cluster(Some("me")) };
        let other = SiteReport { system_id: Some(SystemId(7)), record: Some(theirs), ..SiteReport::default() };
        Self { obs: observe(cluster.clone(), postgres), cluster, other, memory: Memory::default(), has_zookeeper: true }
    }

    /// The primary is asked to hand over to `dr1`, which has caught up.
    fn demoting() -> Self {
        let ours = SiteRecord { epoch: Some(Epoch(3)), ..record(Mode::Demoting, 1, Parity::Odd) };
        let mut site = Self::new(ours, record(Mode::Standby, 1, Parity::Even), primary());
        site.primary().senders.push(Sender { name: stream_name(&name("dr1")), streaming: true, ..Sender::default() });
        site.other.standby_leader = Some(StandbyLeader {
            name: name("dr1"),
            timeline: Timeline(1),
            replayed: TOKEN.checkpoint,
            obstacle: None,
            is_cut_off: false,
            logical_slots: BTreeSet::new(),
        });
        site
    }

    /// A standby leader that has replayed up to `end`, and does not stream.
    fn following(end: u64) -> Self {
        let address = Address::try_from("192.0.2.1:5432".to_owned()).unwrap();
        let (upstream, base) = (Some(Upstream::Source(address.clone())), standby().standby().unwrap().clone());
        let role =
            Role::Standby(Standby { received: Lsn(end), replayed: Lsn(end), streaming: false, upstream, ..base });
        let mut site =
            Self::new(record(Mode::Standby, 1, Parity::Even), record(Mode::Primary, 1, Parity::Odd), running(role));
        (site.obs.lease, site.obs.data_dir_history) = (None, DataDirHistory::default());
        site.cluster.sync.standbys.clear();
        site.cluster.members = [(name("me"), Member { is_running: true, ..Member::default() })].into();
        site.cluster.history = Arc::new(History { newest: Some(Timeline(1)), of_source: true, ..History::default() });
        site.other.primary = Some(SitePrimary {
            address,
            timeline: Timeline(1),
            history: TimelineHistory::default(),
            position: Lsn(end),
            checkpoint_pending: false,
            restored: None,
            logical_slots: BTreeMap::new(),
        });
        site
    }

    fn record(&mut self) -> &mut SiteRecord {
        Option::as_mut(&mut self.cluster.site).unwrap()
    }

    fn successor(&mut self) -> &mut StandbyLeader {
        self.other.standby_leader.as_mut().unwrap()
    }

    fn primary(&mut self) -> &mut Primary {
        let Postgres::Running(running) = &mut self.obs.postgres else { panic!("not running") };
        let Role::Primary(primary) = &mut running.role else { panic!("not a primary") };
        primary
    }

    fn add_logical_slot(&mut self) {
        let slot = SlotName::parse("cdc").unwrap();
        self.primary().slots.logical.insert(slot.clone(), Slot { position: Lsn(900), ..Slot::default() });
        let slots = [(slot, PermanentSlot::Logical { database: "app".into(), plugin: "pgoutput".into() })].into();
        self.cluster.config = configured(ClusterSettings { slots, ..self.cluster.settings().clone() });
    }

    fn add_failover_slot(&mut self) {
        let name = SlotName::parse("undeclared").unwrap();
        self.primary()
            .slots
            .logical
            .insert(name.clone(), Slot { position: Lsn(900), failover: true, ..Slot::default() });
        self.cluster.status.failover_slots.insert(name);
    }

    fn begin_restore(&mut self) {
        let request =
            RestoreRecord::requested(RestoreBody { member: name("peer"), copy: CopyId("a".to_owned()) }, None);
        self.cluster.restore = Document::new(Some(request), 1);
    }

    /// The primary orders its stop, which ends like this.
    fn stop(&mut self, outcome: Outcome) {
        assert_eq!(words(&self.after(0)), ["demoting_site", "Stop"]);
        self.obs.ended = Some(EndedJob { kind: JobKind::Stop, outcome });
    }

    /// The next decision. A lease has just been renewed.
    fn after(&mut self, seconds: u64) -> Decision {
        let settings = Settings { paired: self.record().paired, ..settings() };
        let now = self.obs.now + Millis::from_secs(seconds);
        self.obs.now = now;
        self.obs.lease = self.obs.lease.map(|lease| Lease { sent: now, counted_from: now, ..lease });
        self.obs.dcs =
            if self.has_zookeeper { Dcs::Seen(Arc::new(self.cluster.clone())) } else { Dcs::Silent { since: now } };
        self.obs.other_site = Some(OtherSite { checked: Some(now), report: self.other.clone(), failure: None });
        let decision = decide(&settings, &self.memory, &self.obs);
        (self.memory, self.obs.ended) = (decision.memory.clone(), None);
        decision
    }
}

fn does(decision: &Decision, action: &str) -> bool {
    words(decision).iter().any(|word| word == action)
}

fn written(decision: &Decision) -> Option<SiteRecord> {
    decision.actions.iter().find_map(|action| match action {
        Action::Write(
            Write::WriteSite { record } | Write::DemoteSite { record, .. } | Write::PromoteSite { record, .. },
        ) => Some(record.clone()),
        _ => None,
    })
}

fn assert_canceled(decision: &Decision, cause: &str) {
    let Reason::DemotionCanceled { why } = &decision.reason else { panic!("{cause}: {:?}", words(decision)) };
    assert!(why.contains(cause) && !does(decision, "Stop"), "{cause}: {why}");
    assert_eq!(written(decision), Some(SiteRecord { why: Some(why.clone()), ..record(Mode::Primary, 1, Parity::Odd) }));
}

#[test]
fn an_obstacle_at_this_site_cancels_a_demotion_at_once() {
    let cases: [Case; 7] = [
        (|it| it.record().epoch = Some(Epoch(2)), "the primary has changed"),
        (|it| it.cluster.config = paused(Some("me")).config, "paused"),
        (Site::begin_restore, "a restore is in progress"),
        (|it| it.obs.obstacles.start = Some("bad setting".to_owned()), "bad setting"),
        (|it| it.stop(Outcome::Canceled("long transaction".to_owned())), "long transaction"),
        (|it| it.stop(failure(Class::Other)), "could not be stopped"),
        (|it| it.stop(Outcome::Done), "had to be started again"),
    ];
    for (change, cause) in cases {
        let mut site = Site::demoting();
        change(&mut site);
        assert_canceled(&site.after(0), cause);
    }
}

#[test]
fn the_primary_serves_while_it_waits_30_seconds_for_the_other_site() {
    let cases: [Case; 13] = [
        (|it| it.other = SiteReport::default(), "no database yet"),
        (|it| it.other.system_id = Some(SystemId(8)), "system identifier"),
        (|it| it.other.record = Some(record(Mode::Fenced, 1, Parity::Even)), "does not follow"),
        (|it| it.other.record = Some(record(Mode::Standby, 3, Parity::Even)), "does not follow"),
        (|it| it.other.record = Some(record(Mode::Standby, 1, Parity::Odd)), "does not follow"),
        (|it| it.other.standby_leader = None, "no running standby leader"),
        (|it| it.successor().obstacle = Some("disk full".to_owned()), "disk full"),
        (|it| it.successor().is_cut_off = true, "cannot reach"),
        (|it| it.successor().timeline = Timeline(2), "not streaming"),
        (|it| it.primary().senders.truncate(1), "not streaming"),
        (|it| it.primary().flushed = Lsn(17 << 20), "replay lag of 17 MB"),
        (Site::add_logical_slot, "logical slot cdc"),
        (Site::add_failover_slot, "logical slot undeclared"),
    ];
    for (change, cause) in cases {
        let mut site = Site::demoting();
        change(&mut site);
        for waiting in [site.after(0), site.after(29)] {
            assert!(written(&waiting).is_none() && !does(&waiting, "Stop"), "{cause}: {:?}", words(&waiting));
        }
        assert_canceled(&site.after(1), cause);
    }
}

#[test]
fn force_overrides_a_missing_slot_and_an_obstacle_to_a_start() {
    let mut site = Site::demoting();
    site.add_logical_slot();
    site.obs.obstacles.start = Some("bad setting".to_owned());
    site.record().force = true;
    assert_eq!(words(&site.after(0)), ["demoting_site", "Stop"]);
}

#[test]
fn the_token_needs_a_shutdown_checkpoint_that_the_other_site_has_replayed() {
    let stopped_in = |state, replayed| {
        let mut site = Site::demoting();
        site.stop(Outcome::Done);
        site.obs.postgres = stopped(state);
        site.successor().replayed = Lsn(replayed);
        site
    };
    let issued = stopped_in(ControlState::ShutDown, 1000).after(0);
    assert_eq!(words(&issued), ["demoting_site", "DisarmWatchdog", "ForgetLease", "DemoteSite"]);
    assert_eq!(written(&issued), Some(SiteRecord { token: Some(TOKEN), ..record(Mode::Standby, 1, Parity::Odd) }));
    assert!(!does(&stopped_in(ControlState::InProduction, 1000).after(0), "DemoteSite"));

    let mut behind = stopped_in(ControlState::ShutDown, 900);
    for seconds in [0, 9] {
        assert_eq!(words(&behind.after(seconds)), ["demoting_site"]);
    }
    let canceled = behind.after(1);
    assert_canceled(&canceled, "has not replayed the shutdown checkpoint");
    assert_eq!(words(&canceled), ["demotion_canceled", "WriteSite", "Start"]);
}

#[test]
fn only_a_current_token_that_was_replayed_promotes_a_standby_site() {
    let outcome = |mode, generation, token| {
        let mut site = Site::following(1000);
        *site.record() = record(mode, generation, Parity::Even);
        site.other.primary = None;
        site.other.record = Some(SiteRecord { token, ..record(Mode::Standby, 1, Parity::Odd) });
        written(&site.after(0))
    };
    assert_eq!(outcome(Mode::Standby, 1, Some(TOKEN)), Some(record(Mode::Primary, 2, Parity::Even)));
    assert_eq!(outcome(Mode::Standby, 3, Some(TOKEN)), None, "it has yielded");
    assert_eq!(outcome(Mode::Fenced, 1, Some(TOKEN)), None);
    for token in [None, Some(Token { checkpoint: Lsn(1000), ..TOKEN }), Some(Token { timeline: Timeline(3), ..TOKEN })]
    {
        assert_eq!(outcome(Mode::Standby, 1, token), None, "{token:?}");
    }
}

#[test]
fn a_newer_generation_fences_the_primary_without_zookeeper_and_is_recorded_later() {
    let mut site = Site::new(record(Mode::Primary, 1, Parity::Odd), record(Mode::Standby, 1, Parity::Even), primary());
    site.after(0);
    site.has_zookeeper = false;
    site.other.record = Some(record(Mode::Promoting, 2, Parity::Even));
    site.other.system_id = Some(SystemId(8));
    assert!(!does(&site.after(0), "Fence"), "an unrelated cluster");
    site.other.system_id = Some(SystemId(7));
    assert_eq!(words(&site.after(0)), ["site_superseded", "Fence", "DisarmWatchdog", "ForgetLease"]);

    (site.obs.postgres, site.obs.lease) = (stopped(ControlState::InProduction), None);
    (site.has_zookeeper, site.other) = (true, SiteReport::default());
    assert_eq!(written(&site.after(1)), Some(record(Mode::Fenced, 2, Parity::Odd)));
}

#[test]
fn discarding_more_than_32_mb_or_any_wal_after_a_restore_needs_a_rejoin() {
    const LIMIT: u64 = 32 << 20;
    for (lost, is_restored, rejoin, follows) in [
        (LIMIT, false, false, true),
        (LIMIT + 1, false, false, false),
        (LIMIT + 1, false, true, true),
        (0, true, false, true),
        (1, true, false, false),
        (1, true, true, true),
    ] {
        let mut site = Site::following(1000 + lost);
        site.record().rejoin = rejoin;
        let source = site.other.primary.as_mut().unwrap();
        (source.timeline, source.restored) = (Timeline(3), is_restored.then_some(Timeline(3)));
        source.history.0.push(Switch { parent: Timeline(1), switched_at: Lsn(1000), reason: String::new() });
        for decision in [site.after(0), site.after(60)] {
            let seen = ["AdoptHistory", "source_diverged", "Stop"].map(|word| does(&decision, word));
            assert_eq!(seen, [follows, !follows, false], "{lost} bytes: {:?}", words(&decision));
        }
    }
}

#[test]
fn a_leader_that_cannot_start_follows_the_source_without_status_unless_another_member_runs() {
    for (postgres, rewind_unfinished) in [
        (Postgres::NoData, false),
        (Postgres::Unusable("no control file".to_owned()), false),
        (stopped(ControlState::ShutDownInRecovery), true),
    ] {
        for has_successor in [false, true] {
            let mut site = Site::following(1000);
            (site.obs.postgres, site.obs.data_dir_history.rewind_unfinished) = (postgres.clone(), rewind_unfinished);
            (site.cluster.status.optime, site.cluster.status.timeline) = (Lsn::INVALID, None);
            // Without a reinitialization, a member with unusable data releases the leader lock.
            site.memory.order = matches!(postgres, Postgres::Unusable(_)).then_some(PendingOperation::Copy);
            let peer = Member { is_running: has_successor, can_lead: true, ..Member::default() };
            site.cluster.members.insert(name("peer"), peer);
            let source = site.other.primary.as_mut().unwrap();
            source.timeline = Timeline(3);
            source.history.0.push(Switch { parent: Timeline(1), switched_at: Lsn(1000), reason: String::new() });
            let decision = site.after(0);
            assert_eq!(does(&decision, "AdoptHistory"), !has_successor, "{postgres:?}: {:?}", words(&decision));
        }
    }
}

#[test]
fn a_stall_with_an_external_source_causes_one_restart_and_only_reinit_reclones() {
    // The jobs that follow each stop.
    let escalate = |site: &mut Site| {
        let mut jobs = Vec::new();
        for _ in 0..20 {
            if does(&site.after(30), "Stop") {
                site.obs.request = None;
                let stalled = std::mem::replace(&mut site.obs.postgres, stopped(ControlState::ShutDownInRecovery));
                let decision = site.after(0);
                jobs.extend(["Start", "Rewind", "Clone"].into_iter().filter(|job| does(&decision, job)));
                site.obs.postgres = stalled;
            }
        }
        jobs
    };
    assert_eq!(escalate(&mut Site::following(1000))[..2], ["Start", "Clone"], "with a pgha source");
    let mut site = Site::following(1000);
    site.record().paired = false;
    site.other.record = None;
    assert_eq!(escalate(&mut site), ["Start"]);
    site.obs.request = Some(Request::Reinitialize);
    assert_eq!(escalate(&mut site)[0], "Clone");
}
