//! Changes one host of a running cluster, with health gates before and after.

use super::context::{Run, Work};
use super::health::{HEALTH_AFTER, HEALTH_BEFORE, SETTLE};
use super::steps::{mark_restarts, write_manifest};
use super::virtual_ip::WithoutBackup;
use crate::output::event::Failure;
use crate::roles::legacy::is_format_1;
use crate::roles::{HealthCheck, Phase, upgrade_state};

/// The phases that set up a host. The remaining one needs a primary.
pub(super) const HOST_PHASES: [Phase; 4] = [Phase::Prepare, Phase::Ensemble, Phase::Services, Phase::Agents];

impl<'a> Run<'a> {
    /// Writes a host's files and does the restarts that they need. After a failure, the next host stays unchanged.
    pub(super) async fn rolling_change(&self, (remote, plan): Work<'a>, agents: &[String]) -> Result<(), Failure> {
        self.stage(format!("rolling change on {}", plan.host));
        let is_member = self.with(HealthCheck::Member).any(|member| member.name() == plan.host);
        let paused = self.plan.pause || self.facts.values().any(|facts| facts.paused);
        let changes_zookeeper = plan.in_phase(Phase::Ensemble).next().is_some();
        if changes_zookeeper {
            self.check_quorum_without(remote).await?;
        }
        let was_running = is_member && self.runs_member(&plan.host);
        let expects_health = is_member && !paused && !self.plan.synchronous_gap;
        // `pghactl wait` and `restart` need every member, so the others are awaited directly, and restarts stay pending.
        let has_reserve =
            self.blueprint.cluster.hosts.iter().any(|it| upgrade_state::is_reserve(&it.name, self.facts.values()));
        // Its `pghactl` has no `wait`, and its agent has no findings to compare with.
        let is_legacy = self.facts.get(&plan.host).is_some_and(is_format_1);
        // If the member is out of service, this change may be the fix, or may revert the change that broke it.
        if expects_health && was_running && !is_legacy && !remote.is_out_of_service().await? {
            let members: Vec<_> = self.with(HealthCheck::Member).collect();
            if has_reserve {
                for member in members {
                    self.member(member, false).await?;
                }
            } else if !remote.is_cut_off(&members).await? {
                remote.await_healthy(agents, HEALTH_BEFORE, SETTLE).await?;
            }
        }
        let findings = if was_running { remote.findings().await? } else { Vec::new() };
        self.move_virtual_ip(remote, &plan.items.iter().collect::<Vec<_>>(), WithoutBackup::Warn).await?;
        mark_restarts((remote, plan), &HOST_PHASES).await?;
        for phase in HOST_PHASES {
            self.host(phase, remote, plan).await?;
            if phase == Phase::Ensemble && changes_zookeeper {
                remote.await_zookeeper().await?;
            }
        }
        if is_member {
            self.member(remote, false).await?;
        }
        if expects_health {
            if self.needs_restart(remote) && !has_reserve {
                remote.await_pending_restart().await?;
                self.restart_pending(remote, agents).await?;
            } else if !has_reserve {
                // A restart that an operator has postponed stays pending.
                remote.await_healthy(agents, HEALTH_AFTER, SETTLE).await?;
            }
            if !is_legacy {
                remote.check_settings_applied(&findings).await?;
            }
        }
        write_manifest((remote, plan)).await
    }
}
