//! Tests of the rules while the cluster is paused.

use super::*;

/// A member through several turns: the request, what ended, and the Postgres that each sees; gives what it says.
fn turns(cluster: &Cluster, of: &[(Option<Request>, Option<JobKind>, Postgres)]) -> Vec<&'static str> {
    let mut memory = Memory::default();
    let mut said = Vec::new();
    for (request, ended, postgres) in of {
        let mut obs = observe(cluster.clone(), postgres.clone());
        obs.request = *request;
        obs.ended = ended.map(|kind| EndedJob { kind, outcome: Outcome::Done });
        let decision = decide(&settings(), &memory, &obs);
        said.push(decision.reason.code());
        memory = decision.memory;
    }
    said
}

#[test]
fn what_is_ordered_in_a_pause_is_done_whole_and_nothing_else() {
    let cluster = paused(Some("peer"));
    let stopped = || stopped(ControlState::ShutDownInRecovery);
    let end = [
        (None, Some(JobKind::Start), does_not_stream(standby())),
        (None, None, standby()),
        (None, None, stopped()),
        (None, None, Postgres::NoData),
    ];
    let ended = ["not_streaming", "paused", "paused", "paused"];
    let copied = [
        (Some(Request::Reinitialize), None, standby()),
        (None, Some(JobKind::Stop), stopped()),
        (None, Some(JobKind::Clone), stopped()),
    ];
    assert_eq!(
        turns(&cluster, &[copied.as_slice(), &end].concat()),
        [["reinitializing", "rejoin_clone", "rejoin_start"].as_slice(), &ended].concat()
    );
    // The shell holds a request for a restart until a start has ended, however that went.
    let restarted = [
        (Some(Request::Restart), None, standby()),
        (Some(Request::Restart), Some(JobKind::Stop), stopped()),
        (None, Some(JobKind::Start), stopped()),
    ];
    assert_eq!(
        turns(&cluster, &[restarted.as_slice(), &end].concat()),
        [["restarting", "rejoin_start", "rejoin_start"].as_slice(), &ended].concat()
    );
    // Nobody leads at the moment.
    let unled = turns(&paused(None), &[(Some(Request::Restart), None, stopped()), (None, None, standby())]);
    assert_eq!(unled, ["starting_unled", "paused"]);
}

/// A new host was just being set up.
#[test]
fn a_pause_lets_a_copy_that_was_begun_end_with_a_standby() {
    let empty = observe(cluster(Some("peer")), Postgres::NoData);
    let copying = decided(&empty);
    assert_eq!(copying.reason.code(), "rejoin_clone");
    let mut copied = observe(paused(Some("peer")), stopped(ControlState::ShutDownInRecovery));
    copied.ended = Some(EndedJob { kind: JobKind::Clone, outcome: Outcome::Done });
    assert_eq!(decide(&settings(), &copying.memory, &copied).reason.code(), "rejoin_start");
    assert_eq!(decided(&copied).reason, Reason::Paused);
}

#[test]
fn who_hands_over_in_a_pause_comes_back_and_the_others_follow() {
    let mut all = paused(Some("me"));
    all.failover = asks(Some("me"), Some("peer"), 4);
    let stopped = stopped(ControlState::ShutDown);
    let handed_over = decided(&observe(all, stopped.clone()));
    assert_eq!(handed_over.reason, Reason::HandedOver);
    let under_peer = observe(paused(Some("peer")), stopped);
    assert_eq!(decide(&settings(), &handed_over.memory, &under_peer).reason.code(), "rejoin_start");
    assert_eq!(decided(&under_peer).reason, Reason::Paused);
    // A primary that lost its lease meanwhile has data that is to be rewound.
    let fenced = decided(&silent(Observation { lease: None, ..observe(cluster(Some("me")), primary()) }));
    assert_eq!(fenced.reason, Reason::LeaseOver);
    let mut under_peer = paused(Some("peer"));
    under_peer.members.get_mut(&name("peer")).unwrap().timeline = Some(Timeline(2));
    Arc::make_mut(&mut under_peer.history).switches =
        TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(950), reason: String::new() }]);
    let killed = observe(under_peer, self::stopped(ControlState::InProduction));
    assert_eq!(decide(&settings(), &fenced.memory, &killed).reason.code(), "rejoin_rewind");
    assert_eq!(decided(&killed).reason, Reason::Paused);
    let mut third = paused(Some("third"));
    let leads = third.members[&name("peer")].clone();
    third.members.insert(name("third"), leads);
    assert_eq!(said(&observe(third, standby())), ["redirecting", "Follow"]);
}

/// The member would be copied anew when it is deposed, long after the order.
#[test]
fn an_order_ends_where_the_member_leads() {
    let mut obs = observe(cluster(Some("peer")), standby());
    obs.request = Some(Request::Reinitialize);
    let memory = decided(&obs).memory;
    assert!(memory.is_to_be_copied());
    let memory = decide(&settings(), &memory, &observe(cluster(Some("me")), primary())).memory;
    assert_eq!(memory.order, None);
}
