//! The refusals for situations that the model does not reach: an operator's mistakes, lost data and logical slots.

use pgha_commands::adopt::Activity::{Primary, Standby, Stopped};
use pgha_commands::adopt::Mark::{
    AdvancesSlots, Complete, Detached, Finished, Followed, Following, Head, Linked, Returning, Signal,
};
use pgha_commands::adopt::{Activity, Data, Mark, State};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{SlotName, SystemId};
use pgha_core::wire::{MemberState, Mode, Token};

use super::model::ID;
use crate::engine::site::state::Site;
use crate::operations::adopt::plan::plan;
use crate::operations::adopt::situation::{Server, Situation};
use crate::operations::adopt::summary::summary;
use crate::operations::adopt::task::{Goal, Task, Way};
use crate::operations::site::tests::{END, MODES, sites};

const GOALS: [Goal; 4] = [Goal::Prepare, Goal::Cutover, Goal::Back, Goal::Finish];
const FENCED: &[Mark] = &[Detached, Head, Signal];
const FOLLOWING: &[Mark] = &[Detached, Head, Signal, Following];
const TAKEN: &[Mark] = &[Detached, Linked];
const TAKEN_STANDBY: &[Mark] = &[Detached, Linked, Signal];
const TOKEN: Token = Token { timeline: Timeline(1), checkpoint: Lsn(END.0 - 120), reserved: Timeline(1) };

fn state(activity: Activity, marks: &[Mark], timeline: u32) -> State {
    State {
        activity,
        marks: marks.iter().copied().collect(),
        data: Some(Data { system_id: ID, primary_on: (!marks.contains(&Signal)).then_some(Timeline(timeline)) }),
        newest: Some(Timeline(timeline)),
        position: (activity != Stopped).then_some(END),
        streams: activity == Standby,
        ..State::default()
    }
}

fn emptied(marks: &[Mark]) -> State {
    State { marks: marks.iter().copied().collect(), ..State::default() }
}

fn situation(way: Way, site: Site, states: [State; 2]) -> Situation {
    let server = |(name, state): (&str, State)| Server { name: name.to_owned(), is_source: true, state };
    Situation { way, servers: ["a", "b"].into_iter().zip(states).map(server).collect(), site }
}

/// The source's primary in this state, and one standby.
fn new_hosts(mode: Option<Mode>, activity: Activity, marks: &[Mark]) -> Situation {
    let others: Vec<Mark> = marks.iter().copied().filter(|mark| *mark != Head).chain([Signal]).collect();
    let site = sites(mode, Some(Mode::Primary)).own;
    situation(Way::NewHosts, site, [state(activity, marks, 1), state(Standby, &others, 1)])
}

/// `head` was the primary of a cutover on timeline 2.
fn in_place(head: State, other: State) -> Situation {
    situation(Way::InPlace, Site::default(), [State { cutover: Some(Timeline(2)), ..head }, other])
}

fn first_tasks(now: &Situation, force: bool) -> [Option<Task>; 4] {
    GOALS.map(|goal| plan(goal, now, ID, force).ok().and_then(|tasks| tasks.first().copied()))
}

fn set_cluster_slots(now: &mut Situation, slots: &[(&str, Lsn)]) {
    let slots = slots.iter().map(|(name, at)| (SlotName::parse(name).unwrap(), *at));
    now.site.members[0].report.primary.as_mut().unwrap().logical_slots = slots.collect();
}

#[test]
fn a_resumed_way_back_checks_the_slots_of_a_promoted_source_only_if_that_has_followed() {
    let back = |marks: &[Mark]| first_tasks(&new_hosts(Some(Mode::Standby), Primary, marks), false)[2];
    assert_eq!(back(&[Detached, Head, Followed]), Some(Task::CheckSlots));
    assert_eq!(back(&[Detached, Head]), Some(Task::Attach));
}

#[test]
fn the_source_starts_only_beside_a_standby_cluster_and_retires_only_beside_a_primary() {
    for mode in MODES {
        let now = new_hosts(mode, Stopped, FENCED);
        let planned = GOALS.map(|goal| plan(goal, &now, ID, false).unwrap_or_default()).concat();
        assert_eq!(planned.contains(&Task::Revive), mode == Some(Mode::Standby));
        assert_eq!(now.servers[0].withdrawal(&now.site).is_ok(), mode == Some(Mode::Standby));
        assert_eq!(planned.contains(&Task::Retire), mode == Some(Mode::Primary));
    }
}

#[test]
fn a_source_that_streams_follows_only_once_every_server_advances_its_slots() {
    let mut now = new_hosts(Some(Mode::Primary), Standby, FOLLOWING);
    for index in [1, 0] {
        assert!(!now.source_follows());
        now.servers[index].state.marks.insert(AdvancesSlots);
    }
    assert!(now.source_follows());
}

#[test]
fn a_second_primary_another_database_or_none_is_refused() {
    let healthy = new_hosts(Some(Mode::Standby), Primary, &[]);
    let (mut split, mut broken) = (healthy.clone(), healthy.clone());
    (split.servers[1].state, broken.servers[1].state) = (state(Standby, &[], 1), emptied(&[Signal]));
    for now in [
        split,
        broken,
        new_hosts(Some(Mode::Primary), Stopped, &[]),
        in_place(state(Stopped, TAKEN, 2), state(Stopped, &[Detached], 3)),
        in_place(state(Stopped, &[Detached], 2), state(Stopped, TAKEN, 3)),
    ] {
        assert!(GOALS.into_iter().all(|goal| plan(goal, &now, ID, false).is_err()), "{now:?}");
    }
    for now in [healthy, in_place(state(Primary, &[], 2), state(Standby, &[Signal], 2))] {
        assert!(GOALS.into_iter().all(|goal| plan(goal, &now, SystemId(1), true).is_err()));
    }
    for (newest, is_primary) in [(2, true), (3, false)] {
        let now = in_place(state(Stopped, &[], 2), state(Stopped, &[Signal], newest));
        assert_eq!(now.source_primary().is_ok(), is_primary);
    }
}

#[test]
fn a_token_counts_only_if_it_is_replayed_and_the_source_is_fenced() {
    let first = |marks: &[Mark], token| {
        let mut now = new_hosts(Some(Mode::Standby), Stopped, marks);
        now.servers[0].state.token = Some(token);
        first_tasks(&now, false)[1]
    };
    assert_eq!(first(FENCED, TOKEN), Some(Task::Switch));
    assert_eq!(first(FENCED, Token { checkpoint: END, ..TOKEN }), Some(Task::Detach));
    assert_eq!(first(&[Detached], TOKEN), Some(Task::Detach));
}

#[test]
fn a_source_that_lacks_wal_is_not_promoted() {
    for token in [Some(TOKEN), None] {
        let Situation { mut site, mut servers, .. } = new_hosts(Some(Mode::Standby), Standby, FOLLOWING);
        site.members[0].report.record.as_mut().unwrap().token = token;
        for position in [Some(END), Some(TOKEN.checkpoint), None] {
            servers[0].state.position = position;
            assert_eq!(servers[0].withdrawal(&site).is_ok(), position == Some(END));
        }
    }
}

#[test]
fn a_logical_slot_is_given_up_only_by_force() {
    let mut before = new_hosts(Some(Mode::Standby), Primary, &[]);
    before.servers[0].state.logical_slots.insert("cdc".to_owned());
    assert!(before.before_cutover(false).is_err() && before.before_cutover(true).is_ok());

    let mut after = new_hosts(Some(Mode::Primary), Standby, FOLLOWING);
    set_cluster_slots(&mut after, &[("cdc", END)]);
    assert!(after.before_return(false).is_err() && after.before_return(true).is_ok());
    // An invalidated one is replaced, but only after the replay.
    after.servers[0].state.invalidated_slots.insert("cdc".to_owned());
    assert_eq!(after.after_replay(END), Ok(0));
    assert!(after.after_replay(Lsn(END.0 + 8)).is_err());
}

#[test]
fn the_way_back_names_each_unusable_slot() {
    let mut now = new_hosts(Some(Mode::Primary), Standby, FOLLOWING);
    set_cluster_slots(&mut now, &[("absent", END), ("broken", END), ("kept", END), ("lost", Lsn::INVALID)]);
    now.servers[0].state.invalidated_slots.insert("broken".to_owned());
    now.servers[0].state.logical_slots.insert("kept".to_owned());
    let warnings = |goal, now: &Situation| -> Vec<String> {
        let summary = summary(goal, &plan(goal, now, ID, false).unwrap(), now, None, None);
        summary.warnings.into_iter().filter(|it| it.contains("logical slot")).collect()
    };
    let [absent, broken] = warnings(Goal::Back, &now).try_into().unwrap();
    assert!(absent.starts_with("a lacks the logical slot absent"), "{absent}");
    assert!(broken.contains("a restarts to replace the invalidated logical slot broken"), "{broken}");
    assert!(warnings(Goal::Finish, &now).is_empty());

    let promoted = now.servers[0].state.clone();
    assert_eq!(now.lost_slots(&promoted), ["absent", "broken"].into());
    let mut resumed = new_hosts(Some(Mode::Standby), Standby, FOLLOWING);
    let copies = [SlotName::parse("absent").unwrap()];
    resumed.site.members[0].report.standby_leader.as_mut().unwrap().logical_slots = copies.into();
    assert_eq!(resumed.lost_slots(&promoted), ["absent", "broken"].into());
    resumed.site.members[0].report.standby_leader = None;
    assert_eq!(resumed.lost_slots(&promoted), ["broken"].into());

    now.servers[0].state.position = None;
    assert!(warnings(Goal::Back, &now).is_empty(), "a stopped server's slots are unknown");
}

#[test]
fn a_rejoin_is_recognized_and_does_not_prevent_the_way_back() {
    for (state, code, waits) in [
        (MemberState::Stopped, "waiting_for_checkpoint", true),
        (MemberState::CreatingReplica, "busy", true),
        (MemberState::Stopped, "any", false),
    ] {
        let mut now = new_hosts(Some(Mode::Primary), Standby, FOLLOWING);
        let member = &mut now.site.members[1];
        (member.status.state, member.decision.code) = (state, code.to_owned());
        assert_eq!(member.is_rejoining(), waits, "{code}");
        assert_eq!(now.before_return(false), Ok(0));
    }
}

#[test]
fn only_the_last_writer_returns_to_the_source() {
    let without_control = |newest| State { newest: Some(Timeline(newest)), ..emptied(TAKEN) };
    let unstarted_clone = State { data: Some(Data { system_id: ID, primary_on: None }), ..state(Stopped, TAKEN, 3) };
    for (head, other, is_safe) in [
        (state(Stopped, TAKEN, 4), state(Stopped, TAKEN_STANDBY, 4), true),
        // Its agent has restarted it in recovery, and no member was promoted.
        (state(Stopped, TAKEN_STANDBY, 2), state(Stopped, TAKEN_STANDBY, 2), true),
        (state(Stopped, TAKEN, 2), state(Stopped, TAKEN, 3), false),
        (state(Stopped, TAKEN_STANDBY, 3), state(Stopped, TAKEN, 3), false),
        (unstarted_clone, state(Stopped, TAKEN, 3), false),
        (state(Stopped, TAKEN, 2), without_control(2), true),
        (state(Stopped, TAKEN, 2), without_control(3), false),
    ] {
        let mut now = in_place(head, other);
        for is_source in [true, false] {
            now.servers[1].is_source = is_source;
            assert_eq!(now.before_release().is_ok(), is_safe, "{now:?}");
            assert_eq!(first_tasks(&now, false)[2], Some(if is_safe { Task::Return } else { Task::SwitchToHead }));
        }
    }
    assert!(in_place(state(Stopped, TAKEN, 2), state(Standby, TAKEN_STANDBY, 2)).before_release().is_err());
}

#[test]
fn an_emptied_standby_blocks_only_a_way_back_that_may_lose_commits() {
    for (activity, marks) in [(Primary, TAKEN), (Standby, TAKEN_STANDBY), (Stopped, TAKEN)] {
        for other in [emptied(&[Detached]), emptied(TAKEN)] {
            let now = in_place(state(activity, &[marks, &[Complete]].concat(), 2), other);
            let back = (activity == Primary).then_some(Task::Compare);
            assert_eq!(first_tasks(&now, false), [None, Some(Task::Switch), back, Some(Task::Retire)]);
            assert_eq!(first_tasks(&now, true)[2], back.or(Some(Task::Return)));
            assert_eq!(now.source_primary().is_ok(), activity != Standby);
        }
    }
}

#[test]
fn an_emptied_head_is_never_started() {
    for mark in [Linked, Returning] {
        let now = in_place(emptied(&[Detached, mark]), state(Stopped, TAKEN_STANDBY, 2));
        assert!(first_tasks(&now, true)[2].is_none() && now.source_primary().is_err() && now.before_release().is_err());
    }
}

#[test]
fn only_finish_continues_a_finish_and_only_by_force_without_the_head() {
    let only_finish = |may: bool| [None, None, None, may.then_some(Task::Retire)];
    let finishing = in_place(state(Primary, &[Detached, Linked, Finished], 2), state(Standby, TAKEN_STANDBY, 2));
    assert_eq!(first_tasks(&finishing, false), only_finish(true));
    let cases: [(_, &[Mark], _, _); 5] = [
        (Primary, TAKEN, true, true),
        (Primary, &[Linked], true, false),
        (Primary, &[], false, true),
        (Stopped, &[], false, false),
        (Primary, &[Detached], false, false),
    ];
    for (activity, marks, is_source, may_finish) in cases {
        let mut now = in_place(state(Stopped, TAKEN, 2), state(activity, marks, 3));
        assert_eq!(first_tasks(&now, true)[3], None, "the head shows that the cutover is not complete");
        now.servers.remove(0);
        now.servers[0].is_source = is_source;
        assert_eq!(first_tasks(&now, false), [None; 4]);
        assert_eq!(first_tasks(&now, true), only_finish(may_finish), "{marks:?}");
    }
}
