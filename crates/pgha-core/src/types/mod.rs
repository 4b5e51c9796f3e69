//! Validated values that every other module uses: names, WAL positions and monotonic time.

pub mod lsn;
pub mod name;
pub mod time;
