//! Validated values that every other module uses: names, WAL positions and monotonic time.

pub mod address;
pub mod lsn;
pub mod name;
pub mod time;
pub mod upstream;

#[cfg(test)]
mod tests;
