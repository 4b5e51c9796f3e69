//! Changes one host of a running cluster, with health gates before and after.

use super::context::{Run, Work};
use super::health::{HEALTH_AFTER, HEALTH_BEFORE, SETTLE};
use super::steps::{mark_restarts, write_manifest_early};
use super::virtual_ip::{WithoutBackup, move_virtual_ip};
use crate::engine::gates::{
    await_healthy, await_pending_restart, await_zookeeper, check_settings_applied, is_cut_off, is_out_of_service,
    member_findings,
};
use crate::output::event::Failure;
use crate::roles::{Phase, upgrade_state};

/// The phases that set up a host. The remaining one needs a primary.
pub(super) const HOST_PHASES: [Phase; 4] = [Phase::Prepare, Phase::Ensemble, Phase::Services, Phase::Agents];

/// Writes a host's files and does the restarts that they need. After a failure, the next host stays unchanged.
pub(super) async fn rolling_change<'a>(
    run: &Run<'a>,
    (remote, plan): Work<'a>,
    agents: &[String],
) -> Result<(), Failure> {
    run.stage(format!("rolling change on {}", plan.host));
    let is_member = run.members().any(|member| member.name() == plan.host);
    let paused = run.plan.pause || run.facts.values().any(|facts| facts.paused);
    let changes_zookeeper = plan.in_phase(Phase::Ensemble).next().is_some();
    if changes_zookeeper {
        run.check_quorum_without(remote).await?;
    }
    let was_running = is_member && run.runs_member(&plan.host);
    let expects_health = is_member && !paused;
    // `pghactl wait` and `restart` need every member, so the others are awaited directly, and restarts stay pending.
    let has_reserve =
        run.blueprint.cluster.hosts.iter().any(|it| upgrade_state::is_reserve(&it.name, run.facts.values()));
    // If the member is out of service, this change may be the fix, or may revert the change that broke it.
    if expects_health && was_running && !is_out_of_service(remote).await? {
        let members: Vec<_> = run.members().collect();
        if has_reserve {
            for member in members {
                run.member(member, false).await?;
            }
        } else if !is_cut_off(remote, &members).await? {
            await_healthy(remote, agents, HEALTH_BEFORE, SETTLE).await?;
        }
    }
    let findings = if was_running { member_findings(remote).await? } else { Vec::new() };
    move_virtual_ip(run, remote, &plan.items.iter().collect::<Vec<_>>(), WithoutBackup::Warn).await?;
    mark_restarts((remote, plan), &HOST_PHASES).await?;
    for phase in HOST_PHASES {
        run.host(phase, remote, plan).await?;
        if phase == Phase::Ensemble && changes_zookeeper {
            await_zookeeper(remote).await?;
        }
    }
    if is_member {
        run.member(remote, false).await?;
    }
    if expects_health {
        if run.needs_restart(remote) && !has_reserve {
            await_pending_restart(remote).await?;
            run.restart_pending(remote, agents).await?;
        } else if !has_reserve {
            // A restart that an operator has postponed stays pending.
            await_healthy(remote, agents, HEALTH_AFTER, SETTLE).await?;
        }
        check_settings_applied(remote, &findings).await?;
    }
    write_manifest_early((remote, plan)).await
}
