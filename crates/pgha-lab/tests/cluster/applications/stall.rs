//! What the stalled clients have in common.

/// Longer than any timeout with which pgha detects a lost member.
pub(super) const SECONDS: u32 = 35;
/// Of 200 bytes each: more than the socket buffers between a client and a server hold.
pub(super) const ROWS: usize = 200_000;

/// A filter that stops reading after the first byte, and later passes on the rest.
pub(super) fn reader() -> String {
    format!("(dd bs=1 count=1 status=none; sleep {SECONDS}; cat)")
}

/// A query for [`ROWS`] rows.
pub(super) fn rows() -> String {
    format!("SELECT id, repeat('x', 200) AS filler FROM generate_series(1, {ROWS}) id")
}
