//! Findings about unavailable or slow ZooKeeper servers.

use super::table::Finding;
use crate::lease::timing::Timing;
use crate::observation::Ensemble;

/// Unavailable ZooKeeper servers, and how many more failures the ensemble tolerates.
pub(super) fn unavailable_servers(ensemble: &Ensemble) -> Option<Finding> {
    let servers = ensemble.servers.len();
    let missing: Vec<&str> =
        ensemble.servers.iter().filter(|(_, serves)| !**serves).map(|(address, _)| address.as_str()).collect();
    let serving = servers - missing.len();
    // If none is available, the reason of each decision reports the outage.
    if missing.is_empty() || serving == 0 {
        return None;
    }
    let missing = missing.join(", ");
    Some(match serving.saturating_sub(servers / 2 + 1) {
        0 => Finding::ZooKeeperAtLimit { serving, servers, missing },
        spare => Finding::ZooKeeperReduced { serving, servers, missing, spare },
    })
}

/// Response times that approach the margin of a lease renewal.
pub(super) fn slow_responses(timing: &Timing, ensemble: &Ensemble) -> Option<Finding> {
    let (limit, margin) = (timing.late(), timing.renewal_margin());
    (ensemble.slowest > limit).then_some(Finding::ZooKeeperSlow { limit, margin })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::time::Millis;

    #[test]
    fn a_lost_server_is_reported_with_the_remaining_tolerance() {
        let seen = |serve: &[bool]| {
            let servers = serve.iter().enumerate().map(|(n, serves)| (format!("zk{n}:2181"), *serves)).collect();
            servers_of(servers).as_ref().map(Finding::code)
        };
        assert_eq!(seen(&[true, true, true]), None);
        assert_eq!(seen(&[true, false, true]), Some("zookeeper_at_limit"));
        assert_eq!(seen(&[true, false, false]), Some("zookeeper_at_limit"));
        assert_eq!(seen(&[false, false, false]), None, "the reason reports an outage");
        assert_eq!(seen(&[true, false, true, true, true]), Some("zookeeper_reduced"));
        assert_eq!(seen(&[true, false, false, true, true]), Some("zookeeper_at_limit"));
        let one = servers_of([("zk0:2181".to_owned(), true), ("zk1:2181".to_owned(), false)].into());
        let text = one.expect("one is lost").to_string();
        assert!(
            text.contains("only 1 of 2 ZooKeeper servers are available to this host (unavailable: zk1:2181)"),
            "{text}"
        );
    }

    fn servers_of(all: std::collections::BTreeMap<String, bool>) -> Option<Finding> {
        unavailable_servers(&Ensemble { servers: all, ..Ensemble::default() })
    }

    #[test]
    fn responses_that_endanger_the_lease_are_reported() {
        let timing = Timing::default();
        let slow =
            |slowest: u64| slow_responses(&timing, &Ensemble { slowest: Millis(slowest), ..Ensemble::default() });
        assert_eq!(slow(500), None);
        let told = Finding::ZooKeeperSlow { limit: Millis(500), margin: Millis(2500) };
        assert_eq!((slow(501), slow(3000)), (Some(told.clone()), Some(told)), "it stays the same while it lasts");
    }
}
