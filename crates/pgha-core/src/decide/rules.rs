//! The entry point of the policy: tries the rules in order of priority, and returns the first decision.

use std::convert::Infallible;
use std::ops::ControlFlow::{self, Break, Continue};

use super::memory::Memory;
use super::settings::Settings;
use super::view::{SETTLING, SOON, Verdict, View};
use super::{early_failover::leader_probe, site, slot_placeholders, standby_leader, upgrade};
use super::{
    election, failsafe, fencing, identity, leader, restore, running_job, shutdown, standby, update_memory,
    zookeeper_outage,
};
use crate::decide::action::{Action, Write};
use crate::diagnostics::reason::Reason;
use crate::observation::{Cluster, Dcs, Observation};
use crate::types::name::NodeName;
use crate::types::time::Millis;

/// The result of one loop iteration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The reason, for the log and the REST API.
    pub reason: Reason,
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// The longest time until the next iteration.
    pub wake: Millis,
    /// For the next decision.
    pub memory: Memory,
}

/// Returns the decision for one observation.
pub fn decide(settings: &Settings, memory: &Memory, obs: &Observation) -> Decision {
    decide_with(settings, memory.clone(), obs)
}

/// Like [`decide`], but consumes the previous memory.
pub fn decide_with(settings: &Settings, mut memory: Memory, obs: &Observation) -> Decision {
    update_memory::update(&mut memory, settings, obs);
    let Verdict { reason, actions, wake } = match rules(View { settings, memory: &mut memory, obs }) {
        Break(verdict) => {
            let view = &mut View { settings, memory: &mut memory, obs };
            let verdict = failsafe::overdue_renewal(view, verdict);
            leader::restore_sync(view, verdict)
        }
        Continue(never) => match never {},
    };
    for action in &actions {
        match action {
            Action::Write(
                Write::ReleaseLeadership { version }
                | Write::DemoteSite { version, .. }
                | Write::CommitUpgrade { version },
            ) => {
                memory.leading.release_ordered = Some(*version);
                // After a handover, the former primary must run again as a standby.
                memory.order_running();
            }
            // A pause that begins meanwhile finds Postgres stopped, and must not leave it so.
            Action::Fence
            | Action::Stop { .. }
            | Action::StopForUpgrade { .. }
            | Action::Rewind(_)
            | Action::Clone(_)
            | Action::CopySlots(..) => {
                memory.order_running();
            }
            _ => {}
        }
    }
    Decision { reason, actions, wake, memory }
}

/// Each group of rules either decides (`Break`, so that `?` returns) or passes the view on. The last one always
/// decides.
fn rules(view: View<'_>) -> ControlFlow<Verdict, Infallible> {
    let view = site::superseded::fence(view)?;
    let view = fencing::lease_over(view)?;
    let view = fencing::stand_down(view)?;
    let view = shutdown::shutdown(view)?;
    let view = identity::duplicate_name(view)?;
    let cluster = match &view.obs.dcs {
        Dcs::Silent { .. } => return Break(zookeeper_outage::decide(view)),
        Dcs::Seen(cluster) => cluster.as_ref(),
    };
    let view = fencing::deposed(view, cluster)?;
    let view = site::superseded::record(view, cluster)?;
    let view = upgrade::cancel(view, cluster)?;
    let placeholders = slot_placeholders::of_primary(&view, cluster);
    let view = running_job::busy(view, cluster).map_break(|verdict| verdict.and(placeholders.clone()))?;
    let view = upgrade::decide(view, cluster)?;
    let release = upgrade::Release::of(&view, cluster);
    let view = restore::decide(view, cluster)?;
    let restore_step = restore::next_step(&view, cluster);
    let view = identity::wrong_cluster(view, cluster).map_break(|verdict| verdict.and(restore_step.clone()))?;
    let verdict = match &cluster.leader {
        Some(leader) if leader.name == view.settings.me && cluster.mode().is_standby() => {
            standby_leader::decide(view, cluster, leader.is_my_session)
        }
        Some(leader) if leader.name == view.settings.me => leader::decide(view, cluster, leader.is_my_session),
        _ if view.memory.candidate.is_vacant(view.settings, view.obs, cluster) => election::decide(view, cluster),
        Some(leader) => led(view, cluster, &leader.name),
        None => {
            // The last leader has lost its session, but may be alive.
            let probe = leader_probe::due_probe(&view);
            election::decide(view, cluster).and(probe)
        }
    };
    let verdict = verdict.and(restore_step).and(placeholders);
    Break(match release {
        Some(release) => release.add_to(verdict),
        None => verdict,
    })
}

/// Another member is the leader. If its renewal is late, it is probed.
fn led(view: View<'_>, cluster: &Cluster, leader: &NodeName) -> Verdict {
    let candidate = &view.memory.candidate;
    let (next, has_left) = (candidate.next_wakeup(view.settings, view.obs, cluster), candidate.has_left());
    let (question, doubted) = (leader_probe::due_probe(&view), candidate.misses_renewal(view.settings, view.obs));
    let leader = leader.clone();
    let verdict = if doubted && question.is_some() {
        view.verdict(Reason::DoubtingLeader { leader }, vec![]).within(SETTLING)
    } else if has_left {
        view.verdict(Reason::LeftLeader { leader }, vec![]).within(SOON)
    } else {
        standby::decide(view, cluster, &leader)
    };
    verdict.and(question).within(next)
}
