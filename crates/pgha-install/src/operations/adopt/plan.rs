//! Derives the remaining steps from the situation alone, so that any run continues any other. No I/O.

use pgha_commands::adopt::{Activity, Mark};
use pgha_core::types::name::SystemId;
use pgha_core::wire::Mode;

use super::situation::{Server, Situation, no_primary};
use super::task::Task::{
    Apply, Attach, Backup, CheckSlots, Compare, Detach, Follow, Forget, GetReady, Install, Prepare, Retire, Return,
    Revive, StandBy, Switch, SwitchToHead,
};
use super::task::{Goal, Task, Way};
use crate::output::event::{Failure, refusal};

const FORCE_FINISH: &str = "run `pgha-install adopt INVENTORY --finish --force`";

/// The steps that lead to `goal`, or the refusal.
pub(super) fn plan(goal: Goal, now: &Situation, system_id: SystemId, force: bool) -> Result<Vec<Task>, Failure> {
    for server in &now.servers {
        let cause = match server.data {
            Some(data) if data.system_id != system_id => {
                format!("{} has the system identifier {}, not {system_id}", server.name, data.system_id)
            }
            None if now.way == Way::NewHosts => format!("{} has no pg_control", server.name),
            _ => continue,
        };
        return Err(refusal(cause, "correct [adopt] in the inventory"));
    }
    match (now.way, now.site.mode()) {
        (Way::InPlace, _) => in_place(goal, now, force),
        _ if now.any_has(Mark::Retired) && goal == Goal::Finish => Ok(vec![Retire, Forget]),
        _ if now.any_has(Mark::Retired) => Err(finishing()),
        (_, Some(Mode::Primary)) => promoted(goal, now),
        (_, Some(Mode::Standby) | None) => not_promoted(goal, now),
        (_, Some(mode)) => {
            Err(refusal(format!("the cluster is in mode {mode}"), "see `pghactl why` on a member, and run again"))
        }
    }
}

fn promoted(goal: Goal, now: &Situation) -> Result<Vec<Task>, Failure> {
    if let Some(server) = now.servers.iter().find(|it| it.may_write()) {
        return Err(refusal(
            format!("the cluster is promoted, but {} is, or would start as, a primary", server.name),
            "stop it and its manager, save any writes that the cluster lacks, create its standby.signal, and run --finish",
        ));
    }
    now.site.primary().ok_or_else(no_primary)?;
    if goal != Goal::Finish {
        now.head()?;
    }
    Ok(match goal {
        Goal::Prepare => vec![Apply, Follow],
        Goal::Cutover => vec![Follow, Apply, Backup],
        Goal::Back => vec![Follow, Compare, Return, Attach, StandBy],
        Goal::Finish => vec![Backup, Retire, Forget],
    })
}

fn not_promoted(goal: Goal, now: &Situation) -> Result<Vec<Task>, Failure> {
    let cutover = |first: &[Task]| [first, &[Switch, Follow, Apply, Backup]].concat();
    let head = now.head()?;
    let serves = head.activity == Activity::Primary;
    let is_intact = serves && !head.has(Mark::Signal) && now.servers.iter().all(Server::runs);
    match (goal, now.any_has(Mark::Detached)) {
        // The interrupted run has promoted the source, and may not have reported what that lost.
        (Goal::Back, true) if is_intact && head.has(Mark::Followed) => Ok(vec![CheckSlots, Attach, StandBy]),
        (Goal::Back, true) if is_intact => Ok(vec![Attach, StandBy]),
        (_, true) if now.site.mode().is_none() => {
            Err(refusal("no agent answers, so the cluster may have been promoted", "start its hosts, and run again"))
        }
        (Goal::Finish, _) => Err(no_cutover()),
        (_, false) if !serves => Err(refusal(format!("{} does not run as a primary", head.name), "start the source")),
        (Goal::Prepare, false) => Ok(vec![Prepare, Install, Compare]),
        (Goal::Cutover, false) => Ok(cutover(&[Prepare, Install, GetReady, Compare, Detach])),
        (Goal::Back, false) => Ok(Vec::new()),
        (Goal::Prepare, true) => Err(interrupted()),
        (Goal::Cutover, true) if now.replayed_token().is_some() => Ok(cutover(&[])),
        (Goal::Cutover, true) => Ok(cutover(&[Detach, Revive, GetReady])),
        (Goal::Back, true) => Ok(vec![Detach, Revive, Attach, StandBy]),
    }
}

fn in_place(goal: Goal, now: &Situation, force: bool) -> Result<Vec<Task>, Failure> {
    if now.sources().next().is_none() {
        // Every host of the source is lost, and the other members serve.
        if goal == Goal::Finish && force && now.servers.iter().any(Server::runs) && !now.any_has(Mark::Detached) {
            return Ok(vec![Retire]);
        }
        let remedy =
            "add [[adopt.hosts]] for every server of the source, or, if all are permanently lost and pgha serves,";
        return Err(refusal("[adopt] has no hosts", format!("{remedy} {FORCE_FINISH}")));
    }
    if let Some(head) = now.servers.iter().find(|it| it.has(Mark::Returning) && it.data.is_none()) {
        let cause = format!("{} has lost its data during the way back", head.name);
        return Err(refusal(cause, "copy a stopped standby's into its place, and run again"));
    }
    let undo: &[Task] = if now.any_has(Mark::Returning) {
        &[Revive, Attach]
    } else if now.any_has(Mark::Linked) {
        return linked(goal, now, force);
    } else if now.any_has(Mark::Detached) {
        &[Attach]
    } else {
        &[]
    };
    match goal {
        Goal::Prepare if undo.is_empty() => Ok(vec![Install, Compare]),
        Goal::Prepare => Err(interrupted()),
        Goal::Cutover => Ok([undo, &[Install, Compare, GetReady, Detach, Switch, Apply]].concat()),
        Goal::Back => Ok([undo, &[StandBy]].concat()),
        Goal::Finish => Err(no_cutover()),
    }
}

fn linked(goal: Goal, now: &Situation, force: bool) -> Result<Vec<Task>, Failure> {
    if now.sources().all(|it| it.has(Mark::Linked) && it.has(Mark::Detached))
        && now.servers.iter().all(|it| it.cutover.is_none())
    {
        if goal == Goal::Finish && force {
            return Ok(vec![Retire]);
        }
        let remedy =
            format!("restore the inventory, or, if that host is permanently lost, keep it off and {FORCE_FINISH}");
        return Err(refusal("no member is recorded as the primary of the cutover", remedy));
    }
    let (head, is_finished) = (now.head()?, now.any_has(Mark::Finished));
    for server in now.sources() {
        let name = &server.name;
        if !server.has(Mark::Detached) {
            return Err(refusal(format!("{name} was not part of the cutover"), "remove it from [[adopt.hosts]]"));
        }
        // Only pgha may have promoted a standby.
        if *name != head.name && server.would_write() && !(server.is_managed() && head.is_managed()) {
            let cause = format!("{name} was promoted during the cutover, and may have diverged from {}", head.name);
            return Err(refusal(cause, "make it a standby again"));
        }
    }
    // The way back is also the repair of a cluster without a primary, and the undo of an incomplete cutover.
    let compare: &[Task] = if head.has(Mark::Complete) && now.serving().is_some() { &[Compare] } else { &[] };
    let back = |first: &[Task]| [compare, first, &[Return, Revive, Attach, StandBy]].concat();
    match (goal, now.emptied()) {
        (Goal::Finish, _) if is_finished || head.has(Mark::Complete) => Ok(vec![Retire]),
        (Goal::Finish, _) => Err(no_cutover()),
        _ if is_finished => Err(finishing()),
        (Goal::Prepare, _) => Err(refusal("the cutover has begun", "add --cutover, --back or --finish")),
        (Goal::Cutover, _) => Ok(vec![Switch, Apply]),
        (Goal::Back, _) if head.data.is_none() => {
            Err(refusal(format!("{} has no pg_control", head.name), "reclone it with `pghactl reinit`, and run again"))
        }
        // A running pgha first rewinds its diverged standbys, which Debian's tools cannot.
        (Goal::Back, _) if now.was_promoted() && (head.runs() || !now.has_all_commits(head)) => {
            Ok(back(&[SwitchToHead]))
        }
        (Goal::Back, Some(Server { name, .. })) if !force && (!head.runs() || head.has(Mark::Signal)) => Err(refusal(
            format!("the data directory of {name} is empty, and may have had newer commits than {}", head.name),
            "start pgha's primary with --cutover first; --force gives those commits up",
        )),
        (Goal::Back, _) => Ok(back(&[])),
    }
}

fn no_cutover() -> Failure {
    refusal("the cutover is not complete", "run `pgha-install adopt INVENTORY --cutover` first")
}

fn interrupted() -> Failure {
    refusal("a cutover or the way back was interrupted", "add --cutover or --back")
}

fn finishing() -> Failure {
    refusal("--finish has begun", "complete it with --finish")
}
