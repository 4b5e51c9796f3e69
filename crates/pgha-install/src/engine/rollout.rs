//! The order in which hosts receive their changes.
//!
//! In a running cluster, new files and the restarts that they need reach one host at a time, so a bad change harms only one.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use pgha_inventory::model::{Cluster, Host, REST_PORT};

use crate::engine::plan::{HostPlan, Plan};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::roles::descriptor::Importance;
use crate::roles::{Phase, member_has_moved, member_has_returned, registry};

/// The hosts that have changes, in three consecutive groups.
#[derive(Debug, Default)]
pub struct Rollout<'a> {
    /// Existing hosts on which no service is interrupted. They come first and in parallel, which starts any stopped service.
    pub undisturbed: Vec<&'a HostPlan>,
    /// Hosts on which a running service is interrupted, one at a time.
    pub rolling: Vec<&'a HostPlan>,
    /// New hosts and members that the others must admit first, in parallel. If no cluster is running, all hosts count as new.
    pub new: Vec<&'a HostPlan>,
    /// The agents that must respond before and after each host of the rolling change.
    pub agents: Vec<String>,
}

impl<'a> Rollout<'a> {
    /// Orders the hosts of `plan` by the facts of the reachable ones.
    pub fn of(plan: &'a Plan, cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Self {
        let mut rollout = Self::default();
        let is_running = all.values().any(Facts::is_in_use);
        let find = |name: &str| cluster.hosts.iter().find(|host| host.name.as_str() == name).zip(all.get(name));
        // Such a member cannot stream before the leader has been changed. If it started earlier, no health gate would pass.
        let joins = |plan: &HostPlan| find(&plan.host).is_some_and(|(host, facts)| is_joining(cluster, host, facts));
        for plan in plan.hosts.iter().filter(|host| host.items.iter().any(|item| item.phase < Phase::Cluster)) {
            let found = find(&plan.host);
            // The other hosts already reject such a host, so restarting its services disturbs nothing.
            let has_expired = found.is_some_and(|(_, facts)| facts.certificates_expired);
            let is_rejected = found.is_some_and(|(host, _)| awaits_admission(cluster, host, all));
            // An interrupted run may have started services on a new host, but nothing depends on them yet.
            let is_unused = joins(plan) && found.is_some_and(|(_, facts)| Manifest::of(facts).is_none());
            if !is_running || is_rejected || is_unused {
                rollout.new.push(plan);
            } else if plan.interrupts() && !has_expired {
                rollout.rolling.push(plan);
            } else if found.is_some_and(|(host, facts)| !is_new(cluster, host, facts)) {
                rollout.undisturbed.push(plan);
            } else {
                rollout.new.push(plan);
            }
        }
        rollout.rolling.sort_by_key(|plan| find(&plan.host).map(|(host, facts)| importance(host, facts)));
        // A manual failover is possible in a pause, so the primary's lease must never outlast a standby's wait or promise.
        // The primary gets a shorter lease first, and a longer one last.
        if let Some((primary, change)) = &plan.lease_change {
            rollout.rolling.sort_by_key(|plan| if plan.host == *primary { *change } else { Ordering::Equal });
        }
        rollout.rolling.sort_by_key(|plan| joins(plan));
        // An unreachable member counts: while it is missing, no other may be interrupted.
        let is_expected = |host: &&Host| {
            all.get(host.name.as_str())
                .is_none_or(|facts| registry::runs_agent(facts) && !awaits_admission(cluster, host, all))
                || rollout.undisturbed.iter().any(|plan| plan.host == host.name.as_str())
        };
        rollout.agents = cluster.members().filter(is_expected).map(|host| host.endpoint(REST_PORT)).collect();
        rollout
    }
}

/// Whether a host becomes a member, and its agent does not run yet.
pub(crate) fn is_joining(cluster: &Cluster, host: &Host, facts: &Facts) -> bool {
    host.is_member() && !registry::runs_agent(facts) && is_new(cluster, host, facts)
}

/// Whether an installed member has an address that the others do not accept yet. It is stopped until they do.
pub(crate) fn awaits_admission(cluster: &Cluster, host: &Host, all: &BTreeMap<String, Facts>) -> bool {
    all.get(host.name.as_str()).is_some_and(|facts| member_has_moved(host, facts))
        || member_has_returned(cluster, host, all)
}

/// Whether a host is not installed yet, or gains a role for which the other hosts must be reconfigured first.
fn is_new(cluster: &Cluster, host: &Host, facts: &Facts) -> bool {
    let Some(manifest) = Manifest::of(facts) else { return true };
    registry::on(cluster, host).iter().any(|role| role.restarts().joins_last() && !manifest.has_unit(role.main_unit()))
}

/// The roles' reasons to change a host late, strongest first.
fn importance(host: &Host, facts: &Facts) -> Vec<Importance> {
    let mut reasons: Vec<Importance> =
        registry::ALL.iter().flat_map(|role| role.restarts().importance(host, facts)).collect();
    reasons.sort_by_key(|reason| Reverse(*reason));
    reasons
}
