//! Reads planned blocks into the page cache, at a pace that follows the disk's latency.
//!
//! `POSIX_FADV_WILLNEED` does not mark pages as used, so streamed WAL, a backup or the reclaim of idle memory would evict them first.
//! Each pass therefore also sends them to `/dev/null`, which copies nothing. The second pass moves them to the kernel's active list.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use rustix::fs::{Advice, fadvise, sendfile};

use super::plan::{BLOCK_BYTES, Segment};
use super::state::{Prewarm, Warmth};

/// The requests in flight, in the background and in a hurry. A commit's `fsync` can queue behind them.
const DEPTH: usize = 4;
const HURRIED_DEPTH: usize = 16;

/// In the background, a pause is this multiple of the time that the reads before it took.
const PAUSE_FACTOR: u32 = 9;

/// Timers are too coarse for a pause after less work.
const LEAST_WORK: Duration = Duration::from_millis(2);

/// Reads all segments once. It blocks on the disk, so it needs a thread of its own.
pub(crate) async fn load(data_dir: &Path, segments: &[Segment], prewarm: &Prewarm) -> Warmth {
    let (mut warmth, mut working_since) = (Warmth::default(), Instant::now());
    for segment in segments {
        // The relation may have been dropped, or not be replayed yet.
        let Ok(file) = File::open(data_dir.join(&segment.path)) else { continue };
        let mut requests = segment.requests.as_slice();
        while !requests.is_empty() {
            let depth = if prewarm.is_hurried() { HURRIED_DEPTH } else { DEPTH };
            let batch;
            (batch, requests) = requests.split_at(depth.min(requests.len()));
            let bytes: u64 = batch.iter().map(length).sum();
            warmth.hot_bytes += bytes;
            warmth.cached_bytes += read(&file, batch).map_or(0, |missing| bytes.saturating_sub(missing));
            let worked = working_since.elapsed();
            if worked >= LEAST_WORK {
                prewarm.pause(worked * PAUSE_FACTOR).await;
                working_since = Instant::now();
            }
        }
    }
    warmth
}

/// Waits until the blocks are cached, marks them as used, and returns how many bytes came from the disk.
fn read(file: &File, requests: &[Range<u32>]) -> io::Result<u64> {
    let (sink, before) = (File::options().write(true).open("/dev/null")?, bytes_from_disk()?);
    for request in requests {
        fadvise(file, u64::from(request.start) * BLOCK_BYTES, NonZeroU64::new(length(request)), Advice::WillNeed)?;
    }
    for request in requests {
        let mut offset = u64::from(request.start) * BLOCK_BYTES;
        sendfile(&sink, file, Some(&mut offset), usize::try_from(length(request)).map_err(io::Error::other)?)?;
    }
    Ok(bytes_from_disk()? - before)
}

fn length(request: &Range<u32>) -> u64 {
    u64::from(request.end - request.start) * BLOCK_BYTES
}

/// The kernel counts a read when this thread submits it.
fn bytes_from_disk() -> io::Result<u64> {
    Ok(getrusage(UsageWho::RUSAGE_THREAD)?.block_reads().unsigned_abs() * 512)
}
