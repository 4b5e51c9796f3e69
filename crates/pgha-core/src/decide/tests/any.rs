//! Property tests that hold for every observation.

use super::upgrade::{record, staged};
use super::*;
use crate::observation::UpgradeStage;
use crate::wire::{Generation, Mode, Parity, SiteRecord, UpgradePhase};

// What must hold whatever is observed.

fn any_name() -> impl Strategy<Value = NodeName> {
    prop_oneof![Just(name("me")), Just(name("peer")), Just(name("third"))]
}

fn any_postgres() -> impl Strategy<Value = Postgres> {
    let control = prop_oneof![
        Just(ControlState::ShutDown),
        Just(ControlState::ShutDownInRecovery),
        Just(ControlState::InProduction),
        Just(ControlState::InArchiveRecovery),
        Just(ControlState::Other),
    ];
    prop_oneof![
        1 => Just(Postgres::NoData),
        1 => Just(Postgres::Unusable("x".into())),
        1 => (control, 1..4_u32, 0..2000_u64, any::<bool>()).prop_map(|(state, timeline, lsn, standby_signal)| {
            Postgres::Stopped(Control {
                system_id: SystemId(7),
                timeline: Timeline(timeline),
                state,
                checkpoint: Lsn(lsn),
                min_recovery_end: Lsn(lsn), segment_size: None,
                standby_signal,
                backup_label: false,
            })
        }),
        1 => any::<bool>().prop_map(|as_primary| Postgres::Starting { since: NOW - Millis(10), as_primary, awaits: None }),
        1 => (0..20_000_u64, any::<bool>(), any::<bool>())
            .prop_map(|(ago, was_primary, works)| {
                let failure = Failure::new(Class::Data, "x");
                Postgres::Unresponsive { since: NOW - Millis(ago), was_primary, failure, works }
            }),
        1 => any::<bool>().prop_map(refusing),
        3 => (1..4_u32, prop_oneof![Just(primary()), Just(standby())]).prop_map(|(timeline, mut postgres)| {
            if let Postgres::Running(running) = &mut postgres {
                running.timeline = Timeline(timeline);
            }
            postgres
        }),
    ]
}

prop_compose! {
    fn any_cluster()(
        leader in proptest::option::of((any_name(), any::<bool>())),
        epoch_leader in proptest::option::of(any_name()),
        version in proptest::option::weighted(0.9, 0..5_i32), released: bool,
        initialize in prop_oneof![
            1 => Just(Initialize::Absent), 1 => Just(Initialize::Begun),
            5 => Just(Initialize::Done(SystemId(7))), 1 => Just(Initialize::Done(SystemId(8))),
        ],
        synchrony in prop_oneof![Just(SynchronousMode::Off), Just(SynchronousMode::On), Just(SynchronousMode::Quorum)],
        strict: bool, failsafe: bool, quorum in 0..3_usize,
        may_lead in proptest::collection::btree_set(any_name(), 0..4), paused in proptest::bool::weighted(0.1),
        has_settings in proptest::bool::weighted(0.9),
        sync_leader in proptest::option::of(any_name()),
        standbys in proptest::collection::btree_set(any_name(), 0..3),
        failover in proptest::option::weighted(
            0.2, (proptest::option::of(any_name()), proptest::option::of(any_name()), any::<bool>())),
        members in proptest::collection::btree_map(
            any_name(), (any::<bool>(), any::<bool>(), 1..4_u32, any::<bool>(), any::<bool>()), 0..4),
        switches in 0..3_u32,
        mode in proptest::option::weighted(0.3, proptest::sample::select(
            &[Mode::Primary, Mode::Demoting, Mode::Standby, Mode::Promoting, Mode::Fenced][..])),
    ) -> Cluster {
        Cluster {
upgrade: Document::default(),
            site: mode.map(|mode| Document::new(Some(SiteRecord::new(mode, Generation(1), Parity::Odd)), 0)).unwrap_or_default(),
            epoch: Document {
                version,
                ..Document::new(EpochRecord { epoch: Epoch(3), leader: epoch_leader, released }, 0)
            },
            leader: leader.map(|(name, mine)| Leader { is_my_session: mine && name.as_str() == "me", name }),
            initialize,
            config: if has_settings { configured(ClusterSettings { synchronous_mode: synchrony, synchronous_mode_strict: strict, pause: paused, failsafe_mode: failsafe, ..ClusterSettings::default() }) } else { Document::default() },
            sync: Document::new(SyncRecord { leader: sync_leader, standbys, quorum, alone: strict && failsafe }, 1),
            failover: failover.map(|(leader, member, later)| Document::new(FailoverRequest { leader, member, scheduled_at: later.then(tomorrow), force: false }, 1)).unwrap_or_default(),
            failsafe: may_lead_in_failsafe(may_lead),
            members: members.into_iter().map(|(name, (is_primary, is_running, timeline, pending, nofailover))| {
                (name, Member {
                    is_primary, is_running, timeline: Some(Timeline(timeline)),
                    checkpoint_pending: pending, nofailover, ..Member::default()
                })
            }).collect::<BTreeMap<_, _>>(),
            status: Document::new(Status { optime: Lsn(1000), ..Status::default() }, 7),
            history: Arc::new(History {
                guessed: false,
                of_source: false,
                newest: None,
                reserved: None,
                switches: TimelineHistory((1..=switches).map(|parent| Switch {
                    parent: Timeline(parent), switched_at: Lsn(u64::from(parent) * 500), reason: String::new(),
                }).collect()),
                begun_by: BTreeMap::new(),
            }),
            restore: Document::default(),
        }
    }
}

fn any_job() -> impl Strategy<Value = JobKind> {
    prop_oneof![
        Just(JobKind::Bootstrap),
        Just(JobKind::Prepare),
        Just(JobKind::Start),
        Just(JobKind::Stop),
        Just(JobKind::Promote),
        Just(JobKind::Rewind),
        Just(JobKind::Clone),
        Just(JobKind::Convert),
        Just(JobKind::ChangeVersion),
    ]
}

prop_compose! {
    fn any_usual_observation()(
        seen in proptest::option::weighted(0.85, any_cluster()),
        lease in proptest::option::of((0..8000_u64, 1..5_u64)),
        postgres in any_postgres(),
        last_leader_epoch in proptest::option::of(1..5_u64),
        rewind_unfinished in proptest::bool::weighted(0.1),
        old_data_kept: bool,
        job in proptest::option::weighted(0.2, (any_job(), proptest::bool::weighted(0.3), any::<bool>())),
        ended in proptest::option::weighted(0.2, (any_job(), 0..=CLASSES.len())),
        death in proptest::option::weighted(0.1, 0..CLASSES.len()),
        streaming in proptest::option::weighted(0.2, 0..CLASSES.len()),
        peers in proptest::option::of(proptest::collection::btree_map(any_name(), (1..4_u32, 0..2000_u64), 0..3)),
        watchdog in prop_oneof![
            Just(Watchdog::Off), Just(Watchdog::Unusable), Just(Watchdog::Ready), Just(Watchdog::Armed)],
        freezer in prop_oneof![Just(Freezer::Unavailable), Just(Freezer::Ready), Just(Freezer::Frozen)],
        guard_alive: bool,
        request in proptest::option::weighted(0.2, prop_oneof![
            Just(Request::Shutdown), Just(Request::Reinitialize), Just(Request::Restart), Just(Request::ForcedRestart)]),
        disk in prop_oneof![4 => Just(Disk::Sound), 1 => Just(Disk::Full), 1 => Just(Disk::ReadOnly), 1 => Just(Disk::Hung)],
        promise in proptest::option::weighted(0.3, (1..5_u64, 0..3000_u64)),
        last_renewal in proptest::option::of((0..3_i32, 0..10_000_u64)),
    ) -> Observation {
        Observation {
            now: NOW,
            wall_clock: Timestamp::UNIX_EPOCH,
            dcs: seen.map_or(Dcs::Silent { since: NOW - Millis(500) }, |cluster| Dcs::Seen(Arc::new(cluster))),
            lease: lease.map(|(ago, epoch)| Lease {
                epoch: Epoch(epoch), sent: NOW - Millis(ago), counted_from: NOW - Millis(ago + 1000),
            }),
            postgres,
            data_dir_history: DataDirHistory { last_leader_epoch: last_leader_epoch.map(Epoch), rewind_unfinished, old_data_kept, ..DataDirHistory::default() },
            job: job.map(|(kind, abandoned, acted)| RunningJob {
                kind, since: NOW - Millis(100), writes: kind == JobKind::Promote && (acted || !abandoned), abandoned,
            }),
            ended: ended.map(|(kind, outcome)| EndedJob { kind, outcome: match outcome {
                0 => Outcome::Done, class => failure(CLASSES[class - 1]),
            } }),
            death: death.map(|class| Failure::new(CLASSES[class], "x")),
            last_death: None,
            failing: streaming.map(|class| Failing::Streaming(Failure::new(CLASSES[class], "x"))),
            peers: peers.map(|positions| PeerAnswers { asked: NOW, positions: positions.into_iter()
                .map(|(name, (timeline, lsn))| {
                    (name, PeerPosition { timeline: Timeline(timeline), ..peer_at(lsn) })
                }).collect(), ..PeerAnswers::default() }),
            watchdog,
            freezer,
            guard_alive,
            request,
            disk,
            up_since: Instant(1),
            logins: None, obstacles: Obstacles::default(),
            namesake: None,
            promise: promise.map(|(epoch, left)| Promise { to: name("peer"), epoch: Epoch(epoch), until: NOW + Millis(left) }),
            last_renewal: last_renewal.map(|(version, ago)| LastRenewal { version: Some(version), seen: NOW - Millis(ago) }),
            archived_timeline: None,
            copy_promotion: None,
upgrade: None,
            settings: Vec::new(),
            places: None,
            ensemble: Ensemble::default(),
            other_site: None,
        }
    }
}

prop_compose! {
    fn any_upgrade()(
        mut obs in any_usual_observation().boxed(),
        primary in any_name(), reserve in proptest::option::of(any_name()),
        ready in proptest::collection::btree_set(any_name(), 0..4),
        phase in proptest::sample::select(&[
            UpgradePhase::Requested, UpgradePhase::Stopping, UpgradePhase::Converting, UpgradePhase::Linking,
            UpgradePhase::Starting, UpgradePhase::Released, UpgradePhase::Finished, UpgradePhase::Canceled,
            UpgradePhase::Reverting, UpgradePhase::Reverted,
        ][..]),
        stage in proptest::option::weighted(0.9, proptest::sample::select(&[
            UpgradeStage::Staged, UpgradeStage::Converting, UpgradeStage::Converted, UpgradeStage::Closed, UpgradeStage::Open,
        ][..])),
        epoch in 2..4_u64, revert in any::<bool>(), is_recorded in proptest::bool::weighted(0.9),
    ) -> Observation {
        let mut record = record(primary, phase, stage.is_some_and(UpgradeStage::runs_new));
        (record.plan.reserve, record.ready, record.epoch, record.revert) = (reserve, ready, Some(Epoch(epoch)), revert);
        obs.upgrade = stage.map(|stage| staged(&record, stage));
        if stage.is_some_and(UpgradeStage::is_between) {
            obs.postgres = Postgres::Unusable("x".into());
        }
        if let Dcs::Seen(cluster) = &mut obs.dcs && is_recorded {
            let cluster = Arc::make_mut(cluster);
            (cluster.upgrade, cluster.site) = (Document::new(Some(record), 1), Document::default());
        }
        obs
    }
}

fn any_observation() -> impl Strategy<Value = Observation> {
    prop_oneof![2 => any_usual_observation().boxed(), 1 => any_upgrade().boxed()]
}

proptest! {
    #[test]
    fn what_is_written_down_is_decided_the_same(obs in any_observation(), earlier in any_observation()) {
        let memory = decide(&settings(), &Memory::default(), &earlier).memory;
        let text = serde_json::to_string(&(settings(), &memory, &obs))?;
        let (read_settings, read_memory, read): (Settings, Memory, Observation) = serde_json::from_str(&text)?;
        prop_assert_eq!(decide(&read_settings, &read_memory, &read), decide(&settings(), &memory, &obs));
    }
}

fn is_write(action: &Action) -> bool {
    matches!(
        action,
        Action::Write(
            Write::TakeLeadership { .. }
                | Write::ReownLeadership { .. }
                | Write::Renew { .. }
                | Write::ReleaseLeadership { .. }
                | Write::RecordCluster { .. }
                | Write::WriteSync { .. }
                | Write::WriteHistory { .. }
                | Write::ReserveTimeline { .. }
                | Write::WriteFailsafe { .. }
                | Write::ClearFailover { .. }
                | Write::UpdateUpgrade { .. }
                | Write::CommitUpgrade { .. }
                | Write::RevertUpgrade { .. }
        )
    )
}

fn begins_job(action: &Action) -> bool {
    matches!(
        action,
        Action::Bootstrap
            | Action::Start(_)
            | Action::Stop { .. }
            | Action::Promote { .. }
            | Action::Prepare
            | Action::Rewind(_)
            | Action::Clone(_)
            | Action::StopForUpgrade { .. }
            | Action::Convert(_)
            | Action::Link(..)
            | Action::UndoConversion
            | Action::SwitchVersion
            | Action::AbandonVersion
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12_000))]
    #[test]
    fn in_every_situation(obs in any_observation(), answered in proptest::option::of(0..5000_u64), rides_out: bool) {
        let settings = if rides_out { riding_out() } else { settings() };
        let candidate = ElectionMemory { answered_since: answered.map(|ago| NOW - Millis(ago)), ..ElectionMemory::default() };
        let memory = Memory { candidate, looked: Some(NOW), ..Memory::default() };
        let decision = decide(&settings, &memory, &obs);
        let actions = &decision.actions;
        let has = |wanted: fn(&Action) -> bool| actions.iter().any(wanted);
        let lease = obs.lease.filter(|lease| lease.holds(NOW, &settings.timing));
        let mine = matches!(&obs.dcs, Dcs::Seen(cluster)
            if cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session));
        let nobody = matches!(&obs.dcs, Dcs::Seen(cluster) if cluster.leader.is_none());

        // A Postgres that was killed first accepts no writes either; a start under way may still bring one up.
        let under_way = obs.job.is_some_and(|job| !job.is_spent());
        let before = |action: &Action, wanted: &Action| actions.iter().take_while(|it| *it != action).any(|it| it == wanted);
        let harmless = |action: &Action| !obs.may_accept_writes() || !under_way && before(action, &Action::Fence);

        if obs.may_accept_writes() && lease.is_none() {
            let frozen = obs.job.is_none() && (obs.freezer == Freezer::Frozen || has(|a| *a == Action::Freeze));
            prop_assert!(frozen || has(|a| *a == Action::Fence), "writable without a lease, and {actions:?}");
        }
        let settled = !matches!(obs.postgres, Postgres::Starting { .. } | Postgres::Unresponsive { .. });
        let holds = lease.is_some() && (mine || matches!(obs.dcs, Dcs::Silent { .. }));
        let guards = obs.may_accept_writes() || under_way || holds || !settled;
        if obs.watchdog == Watchdog::Armed && !guards {
            prop_assert!(has(|a| *a == Action::DisarmWatchdog), "a host with nothing to guard is reset: {actions:?}");
        }
        if matches!(obs.dcs, Dcs::Silent { .. }) {
            prop_assert!(!has(is_write), "a write into silence: {actions:?}");
        }
        for action in actions {
            match action {
                Action::Promote { epoch, not_after, .. } | Action::Start(StartAs::Primary { epoch, not_after }) => {
                    let lease = lease.expect("a lease");
                    prop_assert!(!matches!(&obs.dcs, Dcs::Seen(it) if it.mode().is_standby()), "{action:?} in a standby cluster");
                    let again = matches!(obs.dcs, Dcs::Silent { .. }) && obs.data_dir_history.last_leader_epoch == Some(lease.epoch);
                    prop_assert!((mine || again) && *epoch == lease.epoch, "{action:?} without leading");
                    prop_assert_eq!(*not_after, lease.fence_at(&settings.timing));
                }
                Action::Bootstrap => prop_assert!(mine && lease.is_some() && obs.postgres == Postgres::NoData),
                Action::Write(Write::TakeLeadership { lapsed: from, .. }) => {
                    prop_assert!(nobody || !mine && from.is_some(), "taken from somebody");
                    let Dcs::Seen(cluster) = &obs.dcs else { unreachable!() };
                    let record = cluster.sync.version;
                    let held = |last_renewal: LastRenewal| ExpiredLease { held: true, renewal: last_renewal.version, record };
                    prop_assert_eq!(from.filter(|from| from.held), if nobody { None } else { obs.last_renewal.map(held) });
                    let lapsed = |last_renewal: LastRenewal| NOW.since(last_renewal.seen) >= settings.timing.eviction();
                    prop_assert!(nobody || obs.last_renewal.is_some_and(lapsed), "taken from somebody whose lease may hold");
                    let bound = obs.promise.as_ref().is_some_and(|it| it.holds(NOW) && cluster.epoch.epoch <= it.epoch);
                    let known = cluster.epoch.leader.is_some() && matches!(cluster.initialize, Initialize::Done(_));
                    let resumes = decision.reason == Reason::Frozen;
                    prop_assert!(!(bound && known) || cluster.epoch.released || lease.is_some() || resumes, "taken against a promise");
                }
                Action::RenewByPromise { epoch, .. } => prop_assert_eq!(Some(*epoch), obs.lease.map(|it| it.epoch)),
                Action::Thaw => {
                    prop_assert!(lease.is_some(), "thawed without a lease");
                    prop_assert!(obs.watchdog != Watchdog::Ready || before(action, &Action::ArmWatchdog), "thawed unarmed");
                }
                Action::Rewind(_) | Action::Clone(_) | Action::Link(..) | Action::SwitchVersion | Action::AbandonVersion => {
                    prop_assert!(!mine, "a leader's data is not to be touched");
                    let at_rest = !matches!(obs.postgres, Postgres::Running(_) | Postgres::Starting { .. });
                    prop_assert!(at_rest, "the data directory is in use");
                }
                Action::Write(Write::ReleaseLeadership { .. } | Write::CommitUpgrade { .. }) => {
                    let forgotten = before(action, &Action::ForgetLease);
                    prop_assert!(forgotten, "an agent that starts anew finds a lease that was given back: {actions:?}");
                }
                Action::ForgetLease => prop_assert!(harmless(action), "the guard was sent home too early"),
                Action::DisarmWatchdog => {
                    prop_assert!(harmless(action) || before(action, &Action::Freeze), "the watchdog was disarmed too early");
                }
                _ => {}
            }
        }
        let begun = actions.iter().filter(|action| begins_job(action)).count();
        prop_assert!(begun + usize::from(obs.job.is_some()) <= 1, "two jobs at once: {actions:?}");
        prop_assert!(decision.wake <= settings.timing.heartbeat);
    }
}
