//! Rules for a member while another one holds the leader lock: stream from it, or rejoin by start, rewind or clone.

mod delayed;
mod feed;
mod following;
pub(super) mod memory;
mod rejoin;
mod rules;
mod stalled_replication;
mod upstream;

pub(super) use rules::decide;
pub(super) use upstream::follow;
