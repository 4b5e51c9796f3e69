//! The invariants hold in histories with zones.

use pgha_sim::history::sweep;
use pgha_sim::scenario::ZONE_SEEDS;

#[test]
fn histories_with_zones_hold() {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let sweep = sweep((ZONE_SEEDS..).take(200), threads, None, 1, |_| {});
    assert!(sweep.failed.is_empty(), "{:?}", sweep.failed);
}
