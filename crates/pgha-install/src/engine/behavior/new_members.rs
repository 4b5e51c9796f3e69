//! The members that a run adds to a cluster that serves.

use std::collections::BTreeMap;

use pgha_inventory::model::{Cluster, Host};

use super::comparison::Comparison;
use super::sides::{Kind, Manager};
use crate::engine::rollout::is_joining;
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::roles::{Blueprint, member_has_moved, member_has_returned};

/// `None` without a new member, and without a leader: an installation or a repair has nothing to compare with.
pub(crate) fn of_new_members<'a>(
    Blueprint { cluster, secrets, .. }: &'a Blueprint,
    remotes: &'a [Remote<'a>],
    all: &BTreeMap<String, Facts>,
) -> Option<Comparison<'a>> {
    let (old, new) = sides(cluster, all)?;
    let manager = Manager::Pgha { cluster, secrets };
    let place = |host: &Host| Some((remotes.iter().find(|remote| remote.host.name == host.name)?, manager));
    let (old, new) = (place(old)?, new.into_iter().filter_map(place).collect());
    Some(Comparison { kind: Kind::NewMember, cluster, old, new })
}

/// The member to compare with, and the new ones.
fn sides<'a>(cluster: &'a Cluster, all: &BTreeMap<String, Facts>) -> Option<(&'a Host, Vec<&'a Host>)> {
    // A member that was removed while it was down is new again. One with another address is not.
    let is_new = |host: &Host, facts: &Facts| {
        is_joining(cluster, host, facts) || (member_has_returned(cluster, host, all) && !member_has_moved(host, facts))
    };
    let (new, others): (Vec<_>, Vec<_>) = cluster
        .members()
        .filter_map(|host| Some((host, all.get(host.name.as_str())?)))
        .partition(|(host, facts)| is_new(host, facts));
    // A standby stands in for a leader that has left the inventory.
    let (old, _) = others.into_iter().filter(|(_, it)| it.is_in_use()).max_by_key(|(_, it)| it.is_leader())?;
    let is_due = !new.is_empty() && all.values().any(Facts::is_leader);
    is_due.then(|| (old, new.into_iter().map(|(host, _)| host).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::UnitFact;
    use crate::roles::postgres::names::AGENT_UNIT;

    /// A host whose agent passes this health check, or a new host without one.
    fn facts(check: Option<&str>) -> Facts {
        let running = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
        Facts {
            agent: check.map(|path| (path.to_owned(), 200)).into_iter().collect(),
            units: check.map(|_| (AGENT_UNIT.to_owned(), running)).into_iter().collect(),
            ..Facts::default()
        }
    }

    #[test]
    fn a_member_is_compared_until_its_agent_runs_and_only_while_a_leader_serves() {
        let inventory = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }, \
                         { name = 'b', roles = ['postgres'] }, { name = 'c', roles = ['postgres'] }]";
        let cluster = pgha_inventory::parse("t", inventory).unwrap();
        let compared = |checks: [Option<&str>; 4]| {
            let names = ["a", "b", "c", "leaving"].map(str::to_owned);
            let (old, new) = sides(&cluster, &names.into_iter().zip(checks.map(facts)).collect())?;
            Some([old].into_iter().chain(new).map(|host| host.name.as_str()).collect::<String>())
        };
        let (primary, standby, starting) = (Some("primary"), Some("replica"), Some("liveness"));
        assert_eq!(compared([primary, standby, None, None]).unwrap(), "ac");
        assert_eq!(compared([None, primary, None, None]).unwrap(), "bac");
        assert_eq!(compared([starting, standby, None, primary]).unwrap(), "bc");
        assert_eq!(compared([primary, standby, starting, None]), None);
        assert_eq!(compared([standby, standby, None, None]), None);
        assert_eq!(compared([None; 4]), None);
    }
}
