//! Planned operations: switchover, stop, restart and upgrade.

use super::{
    fault::{Fault, Impact},
    scene::Scene,
    software::PGHA,
};
use crate::{Error, Result, cluster::Complete};

/// In the order in which the installer puts them there.
const PROGRAMS: [&str; 2] = ["/usr/local/bin/pgha-guard", "/usr/local/bin/pgha-agent"];

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "switchover",
        name: "switchover",
        required: "The chosen candidate becomes primary.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: switchover,
    },
    Fault {
        slug: "agent-restarted",
        name: "agent restarted",
        required: "PostgreSQL keeps running as primary.",
        essential: false,
        machine: false,
        impact: Impact::Negligible,
        inject: |scene| scene.undisturbed(|host| host.run("systemctl restart pgha-agent").map(drop)),
    },
    Fault {
        slug: "agent-upgraded",
        name: "agent upgraded in place",
        required: "PostgreSQL keeps running as primary.",
        essential: true,
        machine: false,
        impact: Impact::Negligible,
        inject: agent_upgraded,
    },
    Fault {
        slug: "agent-stopped",
        name: "agent stopped",
        required: "PostgreSQL stops too, and a standby takes over.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: agent_stopped,
    },
    Fault {
        slug: "restart",
        name: "PostgreSQL restarted",
        required: "Writes resume.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: restart,
    },
];

fn switchover(scene: &Scene<'_>) -> Result<String> {
    let Complete { primary, sync: candidate, other } = &scene.before;
    PGHA.switch_over(&scene.host(other)?, primary, candidate)?;
    let told = scene.settled()?;
    Error::unless(told == format!("{candidate} took over"), || format!("{told}, but the candidate was {candidate}"))?;
    Ok(told)
}

/// Other files take the programs' places, as the installer puts them there; a byte at its end makes one another.
fn agent_upgraded(scene: &Scene<'_>) -> Result<String> {
    scene.undisturbed(|host| {
        let replace = |it| format!("cp {it} {it}.new && echo >> {it}.new && mv {it}.new {it}");
        let replace = PROGRAMS.map(replace).join(" && ");
        host.run(&format!("{replace} && systemctl restart pgha-guard && systemctl restart pgha-agent")).map(drop)
    })
}

fn agent_stopped(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    host.run("systemctl stop pgha-agent")?;
    let state = host.exec("systemctl is-active pgha-postgres")?;
    Error::unless(!state.success(), || {
        format!("PostgreSQL still runs after its agent was stopped: {}", state.stdout.trim())
    })?;
    let successor = scene.successor()?;
    scene.writes()?;
    host.run("systemctl start pgha-agent")?;
    Ok(successor)
}

fn restart(scene: &Scene<'_>) -> Result<String> {
    scene.primary()?.run(&format!("pghactl restart {} --yes", scene.before.primary))?;
    scene.writes()?;
    scene.settled()
}
