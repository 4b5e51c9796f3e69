//! The synchronous standbys span zones whenever they can, and the loss of a whole zone ends in an automatic failover.
//!
//! Source: docs/internals/safety.md, A12. `durability` checks that this failover loses no commit.

use crate::model::postgres::Server;
use crate::scenario::Zones;
use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// For this long before a fault, the cluster is at rest.
const AT_REST: Span = Span::secs(3);
/// The remaining zones have a primary by then.
const FAILOVER: Span = Span::secs(90);

/// Called regularly.
pub fn check(world: &mut World) {
    if world.scenario.zones != Some(Zones::Three) {
        return;
    }
    let faults = &world.scenario.faults;
    let is_at_rest = faults.iter().any(|it| (it.at - AT_REST..it.at).contains(&world.now));
    let is_overdue = faults.iter().any(|it| (it.at + FAILOVER..it.at + it.lasts).contains(&world.now));
    if is_overdue && !world.hosts.iter().any(|host| host.pg.server.as_ref().is_some_and(Server::writable)) {
        world.violate(Violation::new("zones", "a zone is lost, and the others have no primary".to_owned()));
    } else if is_at_rest && let Some(text) = problem(world) {
        world.violate(Violation::new("zones", text));
    }
}

/// Why a healthy cluster would not survive the loss of its primary's zone, although a standby in another zone is eligible.
pub(super) fn problem(world: &World) -> Option<String> {
    let (scenario, cluster) = (&world.scenario, &world.zk.committed.cluster);
    let (zones, (leader, _)) = (scenario.zones?, world.zk.committed.leader?);
    let outside = || (0..scenario.members).filter(|member| zones.of(*member) != zones.of(leader));
    let barred = [scenario.nofailover, scenario.without_watchdog, scenario.nostream, scenario.relay.map(|it| it.0)];
    let is_possible = cluster.settings().is_synchronous() && outside().any(|member| !barred.contains(&Some(member)));
    let listed = outside().filter(|member| cluster.sync.standbys.contains(&world.names[*member])).count();
    (is_possible && listed <= cluster.sync.quorum)
        .then(|| format!("no standby could take over if the zone of {} were lost", world.names[leader]))
}
