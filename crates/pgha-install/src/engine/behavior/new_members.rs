//! The members that a run adds to a cluster that serves.

use std::collections::BTreeMap;

use super::comparison::{Comparison, Place};
use super::sides::{Kind, Manager};
use crate::engine::rollout::is_joining;
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::roles::Blueprint;

/// `None` without a new member, and without a leader: an installation or a repair has nothing to compare with.
pub(crate) fn of_new_members<'a>(
    blueprint: &'a Blueprint,
    remotes: &'a [Remote<'a>],
    all: &BTreeMap<String, Facts>,
) -> Option<Comparison<'a>> {
    let Blueprint { cluster, secrets, leaving, .. } = blueprint;
    let manager = Manager::Pgha { cluster, secrets };
    let staying = remotes.iter().filter(|remote| remote.host.is_member() && !leaving.has(remote.host));
    let members: Vec<(&Remote<'_>, &Facts)> = staying.filter_map(|it| Some((it, all.get(&it.name())?))).collect();
    let new = members.iter().filter(|(remote, facts)| is_joining(cluster, remote.host, facts));
    let new: Vec<Place<'a>> = new.map(|(remote, _)| (*remote, manager)).collect();
    // A leader that leaves has been stopped by then.
    let (old, _) = members.iter().filter(|(_, facts)| facts.is_in_use()).max_by_key(|(_, facts)| facts.is_leader())?;
    let is_due = !new.is_empty() && all.values().any(Facts::is_leader);
    is_due.then_some(Comparison { kind: Kind::NewMember, cluster, old: (*old, manager), new })
}
