//! Process faults: the agent, the guard or PostgreSQL is killed or frozen.

use super::{
    fault::{Fault, Impact},
    scene::{Scene, writable},
    software::PGHA,
};
use crate::{Error, Result, Target};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "postmaster-killed",
        name: "postmaster killed",
        required: "Writes resume.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: postmaster_killed,
    },
    Fault {
        slug: "agent-frozen",
        name: "agent frozen",
        required: "PostgreSQL keeps running as primary.",
        essential: false,
        machine: false,
        impact: Impact::Negligible,
        // Nobody thaws it: systemd replaces it.
        inject: |scene| scene.undisturbed(|host| host.freeze(&(PGHA.agent)()).map(drop)),
    },
    Fault {
        slug: "agent-kept-frozen",
        name: "agent frozen, and every replacement too",
        required: "Failover; the guard fences the former primary.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: agent_kept_frozen,
    },
    Fault {
        slug: "agent-killed",
        name: "agent killed",
        required: "PostgreSQL keeps running as primary.",
        essential: true,
        machine: false,
        impact: Impact::Negligible,
        inject: |scene| scene.undisturbed(|host| PGHA.kill_agent(host)),
    },
    Fault {
        slug: "postgres-frozen",
        name: "PostgreSQL frozen",
        required: "Writes resume.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: postgres_frozen,
    },
    Fault {
        slug: "agent-and-postgres-frozen",
        name: "agent and PostgreSQL frozen",
        required: "Failover.",
        essential: false,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: both_frozen,
    },
    Fault {
        slug: "backend-killed",
        name: "backend killed",
        required: "Writes resume.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: backend_killed,
    },
    Fault {
        slug: "agent-and-guard-killed",
        name: "agent and guard killed",
        required: "Writes resume.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: agent_and_guard_killed,
    },
];

fn postmaster_killed(scene: &Scene<'_>) -> Result<String> {
    PGHA.kill_postmaster(&scene.primary()?)?;
    scene.writes()?;
    scene.settled()
}

/// All backends of Postgres end with one that was killed, and its memory is made anew.
fn backend_killed(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    // The clients' backends have a client's address and port in their title.
    host.run("kill -KILL $(pgrep --full 'postgres: .*[p]ostgres postgres [0-9]' | head --lines=1)")?;
    scene.writes()?;
    scene.settled()
}

/// systemd's watchdog ends a frozen agent, so it is frozen again and again, until somebody else leads: meanwhile only
/// the guard is left to end the old primary.
fn agent_kept_frozen(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    PGHA.keep_agent_frozen(&host, || {
        let successor = scene.successor()?;
        Error::unless(!writable(&host)?, || format!("{} still accepts writes, although {successor}", host.name()))?;
        Ok(successor)
    })
}

fn postgres_frozen(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    let postgres = Target::unit("pgha-postgres");
    host.freeze(&postgres)?;
    scene.writes()?;
    // What is left of the frozen one has been killed, or goes on as what it was not allowed to be: the probe would see it.
    let _killed = host.thaw(&postgres);
    scene.settled()
}

fn both_frozen(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    let postgres = Target::unit("pgha-postgres");
    let successor = PGHA.keep_agent_frozen(&host, || {
        host.freeze(&postgres)?;
        let successor = scene.successor()?;
        scene.writes()?;
        Ok(successor)
    })?;
    let _killed = host.thaw(&postgres);
    Ok(successor)
}

/// systemd starts both again within a fraction of the lease.
fn agent_and_guard_killed(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    for unit in ["pgha-guard", "pgha-agent"] {
        host.kill(&Target::unit(unit))?;
    }
    scene.writes()?;
    scene.settled()
}
