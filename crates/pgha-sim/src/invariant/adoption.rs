//! Adopted data is not replaced without an operator, and the source and the cluster never both accept writes.
//!
//! Source: docs/internals/safety.md, M1 to M4. `sites` checks that a cutover loses no WAL.

use pgha_core::{decide::action::Action, diagnostics::reason::Reason};

use crate::{
    model::{adoption::SourceState, wal::Position},
    scenario::{AdoptionPath, FIRST_FAULT},
    violation::Violation,
    world::World,
};

fn violated(world: &mut World, what: &str) {
    world.violate(Violation::new("adoption", what.to_owned()));
}

/// The agent on `host` has decided.
pub fn check_decision(world: &mut World, host: usize) {
    if world.scenario.adoption != Some(AdoptionPath::InPlace) {
        return;
    }
    let Some(turn) = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.turn()) else { return };
    let (system, is_calm) = (turn.observation.postgres.system_id(), world.now < FIRST_FAULT);
    let problem = turn.actions.iter().find_map(|action| match action {
        Action::Bootstrap => Some("creates a new database"),
        Action::Start(_) | Action::Rewind(_) if system != world.installer.system => Some("uses another cluster's data"),
        Action::Rewind(_) if is_calm => Some("is rewound without a fault"),
        Action::Clone(_) if system.is_some() && !world.installer.reinitialized.contains(&host) => {
            Some("replaces its data without an operator")
        }
        _ => None,
    });
    let is_stuck = is_calm && turn.reason == Reason::DataKept;
    if let Some(what) = problem.or(is_stuck.then_some("needs a clone without a fault")) {
        let text = format!("{} {what}", world.names[host]);
        violated(world, &text);
    }
}

/// Before each step of the source.
pub fn check_one_primary(world: &mut World) {
    let may_write = !world.is_standby_site() || (0..world.scenario.members).any(|host| world.acknowledges(host));
    if may_write && world.installer.source == SourceState::Primary {
        violated(world, "the source and the cluster both accept writes");
    }
}

/// The source has been promoted, and is at `at`.
pub fn check_way_back(world: &mut World, at: Position) {
    let is_duplicate =
        |branch| !world.oracle.late.contains(&branch) && world.wal.timeline(branch) == world.wal.timeline(at.branch);
    if (0..at.branch).any(is_duplicate) {
        violated(world, "the source reuses a timeline ID");
    } else if world.site.demoted_at.is_none_or(|end| !world.wal.contains(at, end)) {
        violated(world, "the source is promoted without all WAL of the cluster");
    }
}
