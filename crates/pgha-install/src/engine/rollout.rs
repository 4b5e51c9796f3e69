//! The order in which hosts get what is planned for them.
//!
//! Where a cluster is alive, new files come with the restart that they need, one host after the other: what does harm has done it on one
//! host alone.

use std::collections::BTreeMap;

use crate::engine::legacy::{Order, is_format_1};
use crate::engine::plan::{HostPlan, Plan};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host, REST_PORT};
use crate::roles::{Phase, units};

/// The hosts that have something to do, in three groups that follow each other.
#[derive(Debug, Default)]
pub struct Rollout<'a> {
    /// Hosts of before on which nothing is interrupted, all at once: what stands still there is started first.
    pub calm: Vec<&'a HostPlan>,
    /// Hosts on which something that runs is interrupted, one at a time.
    pub turns: Vec<&'a HostPlan>,
    /// New hosts, all at once; and all of them where no cluster is alive.
    pub new: Vec<&'a HostPlan>,
    /// The agents that must answer before a host has its turn, and after it.
    pub agents: Vec<String>,
}

impl<'a> Rollout<'a> {
    /// The order for a plan, by what is true of the hosts that answer.
    pub fn of(plan: &'a Plan, cluster: &Cluster, facts: &BTreeMap<String, Facts>) -> Self {
        let mut rollout = Self::default();
        let alive = facts.values().any(Facts::is_in_use);
        // The others do not talk to such a host any more: what runs there might as well stand still.
        let ended = |host: &str| facts.get(host).is_some_and(|facts| facts.certificates_ended);
        // A host that becomes a member is a new one: the others have to know it first.
        let known = |host: &str| {
            let manifest = facts.get(host).and_then(Manifest::of);
            let becomes_member = |manifest: &Manifest| is_member(cluster, host) && !manifest.has_unit(units::AGENT);
            manifest.is_some_and(|manifest| !becomes_member(&manifest)) || facts.get(host).is_some_and(is_format_1)
        };
        for host in plan.hosts.iter().filter(|host| host.items.iter().any(|item| item.phase < Phase::Cluster)) {
            let group = match () {
                () if alive && host.interrupts() && !ended(&host.host) => &mut rollout.turns,
                () if alive && known(&host.host) => &mut rollout.calm,
                () => &mut rollout.new,
            };
            group.push(host);
        }
        let last = Order::of(cluster, facts).last;
        rollout.turns.sort_by_key(|host| {
            (last.as_ref() == Some(&host.host), facts.get(&host.host).map(|facts| rank(cluster, &host.host, facts)))
        });
        // A host that does not answer counts: without it no other may be interrupted.
        let member = |host: &&Host| {
            facts.get(host.name.as_str()).is_none_or(|facts| facts.runs(units::AGENT))
                || rollout.calm.iter().any(|calm| calm.host == host.name.as_str())
        };
        rollout.agents = cluster.with(Role::Postgres).filter(member).map(|host| host.endpoint(REST_PORT)).collect();
        rollout
    }
}

/// Hosts without a member first, then members that nobody can use, which the others wait for; the leader of the ensemble late, the primary
/// last.
fn rank(cluster: &Cluster, host: &str, facts: &Facts) -> (bool, bool, bool, bool) {
    (facts.is_primary(), facts.zookeeper_followers.is_some(), is_member(cluster, host), facts.is_in_use())
}

fn is_member(cluster: &Cluster, host: &str) -> bool {
    cluster.with(Role::Postgres).any(|member| member.name.as_str() == host)
}
