//! Histories in which primaries move ZooKeeper's leader off their hosts.

use pgha_sim::history::sweep;
use pgha_sim::scenario::SEPARATION_SEEDS;

#[test]
fn moving_the_leader_violates_no_invariant() {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let sweep = sweep((SEPARATION_SEEDS..).take(300), threads, None, 1, |_| {});
    assert!(sweep.failed.is_empty(), "{:?}", sweep.failed);
}
