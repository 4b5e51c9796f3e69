//! Decides which blocks a standby reads.
//!
//! The working set is usually larger than the shared buffers, which then hold a sample of it. So the gaps between listed
//! blocks are read too, the narrowest first, as far as the budget allows.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use pgha_core::postgres::relation_file::RelationFile;
use pgha_core::postgres::version::PgVersion;

use super::hot_blocks::{Fork, HotBlocks};

pub(super) const BLOCK_BYTES: u64 = 8192;
const SEGMENT_BLOCKS: u32 = 131_072;

/// Linux shortens a request to the device's readahead, which is 128 kB by default.
const REQUEST_BLOCKS: u32 = 16;

/// A wider gap in a complete list is taken for cold data.
const WIDEST_GAP: u32 = 32;

/// The suffixes of files, by fork number.
const FORKS: [&str; 3] = ["", "_fsm", "_vm"];

/// What is read of one segment file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    /// Relative to the data directory.
    pub(super) path: PathBuf,
    /// Block numbers within the file.
    pub(super) requests: Vec<Range<u32>>,
}

/// The reads for a list, of at most `budget` bytes.
pub(crate) fn plan(mut list: HotBlocks, budget: u64, version: PgVersion) -> Vec<Segment> {
    for fork in &mut list.forks {
        fork.blocks.sort_unstable();
        fork.blocks.dedup();
    }
    let mut left = budget / BLOCK_BYTES;
    let widest = widest_gap(&list, left);
    let mut segments = Vec::new();
    for Fork { tablespace, database, filenode, number, blocks } in list.forks {
        let Some(suffix) = FORKS.get(number) else { continue };
        let file = RelationFile { tablespace, database: (database != 0).then_some(database), filenode }.path(version);
        let runs = blocks.chunk_by(|before, after| after - before - 1 <= widest);
        let mut requests = BTreeMap::<u32, Vec<Range<u32>>>::new();
        for (block, _) in runs.flat_map(|run| run[0]..=run[run.len() - 1]).zip(0..left) {
            left -= 1;
            let (requests, block) = (requests.entry(block / SEGMENT_BLOCKS).or_default(), block % SEGMENT_BLOCKS);
            match requests.last_mut() {
                Some(last) if last.end == block && last.end - last.start < REQUEST_BLOCKS => last.end += 1,
                _ => requests.push(block..block + 1),
            }
        }
        segments.extend(requests.into_iter().map(|(segment, requests)| {
            let path = if segment == 0 { format!("{file}{suffix}") } else { format!("{file}{suffix}.{segment}") };
            Segment { path: path.into(), requests }
        }));
    }
    segments
}

/// Up to which width all gaps fit into `budget` blocks, beside the listed ones.
fn widest_gap(list: &HotBlocks, budget: u64) -> u32 {
    let mut blocks_by_width = BTreeMap::<u32, u64>::new();
    let widths = list.forks.iter().flat_map(|fork| fork.blocks.windows(2)).map(|pair| pair[1] - pair[0] - 1);
    for width in widths.filter(|width| *width <= WIDEST_GAP.saturating_mul(list.step)) {
        *blocks_by_width.entry(width).or_default() += u64::from(width);
    }
    let mut total: u64 = list.forks.iter().map(|fork| fork.blocks.len() as u64).sum();
    let fitting = blocks_by_width.into_iter().take_while(|(_, blocks)| {
        total += blocks;
        total <= budget
    });
    fitting.last().map_or(0, |(width, _)| width)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(blocks: &[u32]) -> Fork {
        Fork { tablespace: 1663, database: 5, filenode: 7, number: 0, blocks: blocks.to_vec() }
    }

    fn planned(step: u32, blocks: &[u32], budget: u64) -> Vec<u32> {
        let segments = plan(HotBlocks { step, forks: vec![table(blocks)] }, budget * BLOCK_BYTES, PgVersion::V15);
        let requests = segments.into_iter().flat_map(|segment| segment.requests);
        requests.inspect(|request| assert!(request.end - request.start <= REQUEST_BLOCKS)).flatten().collect()
    }

    #[test]
    fn listed_blocks_come_first_and_then_the_narrowest_gaps() {
        let listed = [30, 0, 2, 2, 6, 100];
        assert_eq!(planned(1, &listed, 5), [0, 2, 6, 30, 100]);
        assert_eq!(planned(1, &listed, 8), [0, 1, 2, 6, 30, 100]);
        assert!(planned(1, &listed, 1000).into_iter().eq((0..=30).chain([100])));
        assert!(planned(4, &listed, 1000).into_iter().eq(0..=100));
        for budget in 0..120 {
            assert!(planned(4, &listed, budget).len() as u64 <= budget);
        }
    }

    #[test]
    fn each_fork_and_segment_has_its_file() {
        let forks = vec![
            table(&[SEGMENT_BLOCKS - 1, SEGMENT_BLOCKS, u32::MAX]),
            Fork { tablespace: 1664, database: 0, number: 2, ..table(&[0]) },
            Fork { tablespace: 9, number: 1, ..table(&[3]) },
            Fork { number: 3, ..table(&[0]) },
        ];
        let segments = plan(HotBlocks { step: 1, forks }, u64::MAX, PgVersion::V15);
        let found: Vec<_> = segments.iter().map(|it| (it.path.to_str().unwrap(), it.requests[0].start)).collect();
        let last = SEGMENT_BLOCKS - 1;
        assert_eq!(
            found,
            [
                ("base/5/7", last),
                ("base/5/7.1", 0),
                ("base/5/7.32767", last),
                ("global/7_vm", 0),
                ("pg_tblspc/9/PG_15_202209061/5/7_fsm", 3),
            ]
        );
    }
}
