//! Runs the real engine against the model, and interrupts it before and after every command.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;

use pgha_commands::adopt::Action;

use super::model::{Fault, ID, Model, SERVERS, World};
use crate::engine::interrupt::Interrupt;
use crate::engine::outcome::Outcome;
use crate::engine::workflow::{Store, Workflow as _};
use crate::operations::adopt::engine::Engine;
use crate::operations::adopt::setup::Setup;
use crate::operations::adopt::task::{Goal, Task, Way};
use crate::output::Reporter;

/// Gives `body` an engine on a model of `world`.
async fn with_engine<T>(
    (world, goal, fault): (&World, Goal, Fault),
    body: impl AsyncFnOnce(&mut Engine<'_, Model>) -> T,
) -> (Model, T) {
    let (model, servers) = (Model::new(world, fault), SERVERS.map(str::to_owned).to_vec());
    let setup = Setup {
        way: world.way,
        system_id: ID,
        sources: servers.clone(),
        servers,
        has_backups: true,
        roles: vec![("create roles", Action::Execute(String::new()))],
        admit: Action::Admit(Vec::new()),
        introduce: Action::Introduce { conninfo: String::new(), user: String::new(), password: String::new() },
        member_slots: Vec::new(),
        permanent_slots: Vec::new(),
    };
    let mut engine = Engine {
        sides: &model,
        setup: &setup,
        goal,
        force: false,
        reporter: &Reporter::silent(),
        interrupt: &Interrupt::default(),
        findings: OnceCell::new(),
        needs_attention: Cell::new(false),
    };
    let result = Box::pin(body(&mut engine)).await;
    (model, result)
}

/// No run may break an invariant, and one that reports success, as any without a fault must, has reached its goal.
async fn run(world: &World, goal: Goal, fault: Fault) -> Model {
    let body = async |engine: &mut Engine<'_, Model>| engine.run(Store::new(&[], false), true, "ada", None).await;
    let (model, outcome) = with_engine((world, goal, fault), body).await;
    let (end, is_done) = (model.settled(), matches!(outcome, Ok(Outcome::Done(_))));
    let is_right = if is_done { end.has_reached(goal) } else { fault != Fault::None };
    assert!(end.violation.is_none() && is_right, "{goal:?} with {fault:?}: {outcome:?}\nfrom {world:?}\nto {end:?}");
    model
}

/// What the manual allows after an interruption of `goal`.
fn sequels(goal: Goal) -> &'static [Goal] {
    match goal {
        Goal::Prepare => &[Goal::Prepare, Goal::Cutover],
        Goal::Cutover | Goal::Back => &[Goal::Cutover, Goal::Back],
        Goal::Finish => &[Goal::Finish],
    }
}

/// Interrupts `goal` in every way, then each sequel by a kill, and requires each further sequel to succeed.
async fn interrupt(world: &World, goal: Goal) -> World {
    let undisturbed = run(world, goal, Fault::None).await;
    let mut once = Vec::new();
    for killed in undisturbed.history.take() {
        once.extend([killed.after_power_cut(0), killed.after_power_cut(1), killed]);
    }
    let lost = (1..=undisturbed.commands.get()).flat_map(|it| [Fault::LostCommand(it), Fault::LostAnswer(it)]);
    for fault in lost.chain((2..20).map(Fault::SlowAgents)) {
        once.push(run(world, goal, fault).await.world.into_inner());
    }
    let mut seen = BTreeSet::new();
    once.retain(|world| seen.insert(format!("{world:?}")));
    let mut twice = Vec::new();
    for world in &once {
        for second in sequels(goal) {
            let mut killed = run(world, *second, Fault::None).await.history.take();
            // The agents may still be carrying out a request of the first run.
            killed.push(run(world, *second, Fault::SlowAgents(16)).await.world.into_inner());
            twice.extend(killed.into_iter().filter(|it| seen.insert(format!("{it:?}"))).map(|it| (it, *second)));
        }
    }
    for (world, second) in &twice {
        for third in sequels(*second) {
            run(world, *third, Fault::None).await;
        }
    }
    assert!(once.len() > 1, "{goal:?} has changed nothing");
    undisturbed.settled()
}

async fn there_and_back(way: Way, has_patroni: bool) {
    let installed = interrupt(&World::new(way, has_patroni), Goal::Prepare).await;
    let mut adopted = interrupt(&installed, Goal::Cutover).await;
    interrupt(&adopted, Goal::Finish).await;
    interrupt(&adopted, Goal::Back).await;
    if way == Way::InPlace {
        adopted.switch_over();
        assert!(run(&adopted, Goal::Back, Fault::FalseSwitchover).await.settled().has_reached(Goal::Cutover));
        interrupt(&adopted, Goal::Back).await;
    }
}

#[tokio::test]
async fn patroni_to_new_hosts_survives_every_interruption() {
    there_and_back(Way::NewHosts, true).await;
}

#[tokio::test]
async fn a_plain_server_to_new_hosts_survives_every_interruption() {
    there_and_back(Way::NewHosts, false).await;
}

#[tokio::test]
async fn patroni_in_place_survives_every_interruption() {
    there_and_back(Way::InPlace, true).await;
}

#[tokio::test]
async fn a_plain_server_in_place_survives_every_interruption() {
    there_and_back(Way::InPlace, false).await;
}

#[tokio::test]
async fn a_difference_stops_a_move_before_its_outage_and_never_one_that_is_past_its_stop() {
    for (way, has_patroni) in [Way::NewHosts, Way::InPlace].into_iter().flat_map(|way| [(way, true), (way, false)]) {
        let mut start = run(&World::new(way, has_patroni), Goal::Prepare, Fault::None).await.settled();
        for (goal, origin) in [(Goal::Cutover, Goal::Back), (Goal::Back, Goal::Cutover)] {
            let refused = run(&start, goal, Fault::Difference).await;
            assert!(refused.history.take().iter().all(|it| it.primary() == start.primary()), "{way:?} {goal:?}");
            assert!(refused.settled().has_reached(origin), "{way:?} {goal:?}");

            let undisturbed = run(&start, goal, Fault::None).await;
            for killed in undisturbed.history.take() {
                let end = run(&killed, goal, Fault::Difference).await.settled();
                let may_stop = killed.primary() == start.primary() || way == Way::InPlace;
                let has_stopped = may_stop && end.primary() == start.primary();
                assert!(end.has_reached(goal) || has_stopped, "{goal:?}\nfrom {killed:?}\nto {end:?}");
            }
            start = undisturbed.settled();
        }
    }
}

#[tokio::test]
async fn wider_access_stops_an_adoption_before_it_changes_a_host() {
    for (goal, has_patroni) in [(Goal::Prepare, true), (Goal::Cutover, false)] {
        let start = World::new(Way::NewHosts, has_patroni);
        let untouched = run(&start, Goal::Back, Fault::None).await.settled();
        assert_eq!(run(&start, goal, Fault::WiderAccess).await.settled(), untouched);
        assert_ne!(run(&start, goal, Fault::None).await.settled(), untouched);
    }
}

#[tokio::test]
async fn the_model_detects_swapped_steps() {
    use Task::{Attach, Detach, Return, Revive, Switch};
    let cases: [(_, _, _, &[Task], _); 2] = [
        (Way::NewHosts, true, Goal::Prepare, &[Switch, Detach], "two writable primaries"),
        (Way::InPlace, false, Goal::Cutover, &[Return, Attach, Revive], "two managers for one data directory"),
    ];
    for (way, has_patroni, before, tasks, violation) in cases {
        let world = run(&World::new(way, has_patroni), before, Fault::None).await.settled();
        let body = async |engine: &mut Engine<'_, Model>| {
            for task in tasks {
                let _may_fail = engine.action(task).await;
            }
        };
        let (model, ()) = with_engine((&world, Goal::Cutover, Fault::None), body).await;
        assert_eq!(model.settled().violation, Some(violation));
    }
}
