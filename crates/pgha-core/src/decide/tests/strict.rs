//! Strict mode around a promotion, and an operator's permission to continue alone.

use super::*;

fn strict(mut all: Cluster) -> Cluster {
    all.config = configured(ClusterSettings { synchronous_mode_strict: true, ..all.settings().clone() });
    all
}

/// This member has just taken the lock from `peer`, and `third` is another standby.
fn elected() -> (Memory, Observation) {
    let mut vacant = strict(cluster(None));
    vacant.members.remove(&name("peer"));
    vacant
        .members
        .insert(name("third"), Member { is_running: true, stream: Some(stream("third")), ..Member::default() });
    let taking = decided(&observe(vacant.clone(), standby()));
    assert_eq!(words(&taking), ["taking_leadership", "LeaveArchive", "TakeLeadership", "CreateSlots"]);
    let Cluster { epoch, leader, .. } = cluster(Some("me"));
    let mut obs = observe(Cluster { epoch, leader, ..vacant }, standby());
    obs.data_dir_history.last_leader_epoch = None;
    let asking = decide(&settings(), &taking.memory, &obs);
    assert_eq!(words(&asking), ["fetching_wal", "AskPeers"]);
    (asking.memory, obs)
}

fn answered(obs: &Observation, third: PeerPosition) -> Observation {
    let peers = PeerAnswers { asked: NOW, positions: [(name("third"), third)].into(), ..PeerAnswers::default() };
    Observation { peers: Some(peers), ..obs.clone() }
}

#[test]
fn the_other_standby_confirms_the_first_commit() {
    let (memory, obs) = elected();
    let decision = decide(&settings(), &memory, &answered(&obs, peer_at(1000)));
    assert_eq!(decision.reason, Reason::Promoting);
    assert!(decision.actions.contains(&Action::SetSyncNames(format!("\"{}\"", stream("third")))));
}

#[test]
fn wal_that_only_another_standby_has_is_fetched_for_a_limited_time() {
    let (memory, obs) = elected();
    let obs = answered(&obs, peer_at(1200));
    let fetching = decide(&settings(), &memory, &obs);
    assert_eq!(fetching.actions, [Action::FetchWal(name("third"))]);
    assert_eq!(words(&decide(&settings(), &fetching.memory, &obs)), ["fetching_wal"]);
    let mut arrived = obs.clone();
    if let Postgres::Running(running) = &mut arrived.postgres
        && let Role::Standby(standby) = &mut running.role
    {
        standby.received = Lsn(1200);
    }
    assert_eq!(decide(&settings(), &fetching.memory, &arrived).reason, Reason::Promoting);
    let late = Observation { now: NOW + Millis(2000), ..obs };
    assert_eq!(decide(&settings(), &fetching.memory, &late).reason, Reason::Promoting);
}

#[test]
fn only_a_current_position_on_the_same_timeline_counts() {
    let (memory, obs) = elected();
    let reason = |obs: &Observation| decide(&settings(), &memory, obs).reason;
    let outdated = answered(&obs, PeerPosition { looked: NOW - Millis(1), ..peer_at(1000) });
    assert_eq!(reason(&outdated), Reason::FetchingWal);
    assert_eq!(reason(&Observation { now: NOW + Millis(300), ..outdated }), Reason::Promoting);
    assert_eq!(reason(&answered(&obs, PeerPosition { timeline: Timeline(2), ..peer_at(1200) })), Reason::Promoting);
    let silent = PeerAnswers { asked: NOW, silent: [name("third")].into(), ..PeerAnswers::default() };
    assert_eq!(reason(&Observation { peers: Some(silent), ..obs }), Reason::Promoting);
}

#[test]
fn a_standby_that_appears_after_the_question_is_asked_too() {
    let (memory, obs) = elected();
    let mut obs = answered(&obs, peer_at(1000));
    let Dcs::Seen(cluster) = &mut obs.dcs else { panic!("no cluster") };
    Arc::make_mut(cluster).members.insert(name("peer"), Member { is_running: true, ..Member::default() });
    assert_eq!(decide(&settings(), &memory, &obs).actions, [Action::AskPeers([name("peer"), name("third")].into())]);
}

#[test]
fn a_standby_has_the_placeholder_before_its_promotion() {
    let decision = decided(&observe(strict(cluster(Some("peer"))), standby()));
    assert!(decision.actions.contains(&Action::SetSyncNames(StandbyNames::Nobody.render())));
}

#[test]
fn the_permission_to_continue_alone_ends_with_a_synchronous_standby() {
    let written = |all: &Cluster| {
        let record = |action| match action {
            Action::Write(Write::WriteSync { record, .. }) => Some(record),
            _ => None,
        };
        decided(&observe(all.clone(), primary())).actions.into_iter().find_map(record).unwrap()
    };
    let mut all = strict(cluster(Some("me")));
    let listed = SyncRecord::clone(&all.sync);
    all.sync.alone = true;
    assert_eq!(written(&all), listed);
    all.members.remove(&name("peer"));
    let alone = written(&all);
    assert_eq!(alone, SyncRecord { alone: true, ..SyncRecord::claimed_by(&name("me")) });
    assert_eq!(SyncRecord::parse(&alone.render()).unwrap(), alone);
}
