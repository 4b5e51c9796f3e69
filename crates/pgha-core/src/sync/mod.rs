//! Synchronous replication: which standbys commits wait for, and how that set changes without risking a commit.
//!
//! The guarantee is that a member that may be promoted according to the znode `sync` has every acknowledged commit. The znode
//! lists standbys `V` and a quorum `q`: one of them may be promoted once it has found `q` others that are not ahead of it.
//! PostgreSQL waits for `n` of a set `S`. An acknowledged commit is on `n` of them, so at most `|V ∪ S| − n` of `V` lack it. If
//! that is at most `q`, a candidate and its `q` voters cannot all lack it. If commits wait for all listed standbys, `n` is `|S|`
//! and `q` is 0, so each of them has every commit.
//!
//! `S` consists of the `application_name`s of the standbys ([`StreamName`](crate::types::name::StreamName)), because PostgreSQL
//! counts every connection with a listed name. Each name belongs to one member, no other server has it, and it changes when that
//! member restarts PostgreSQL. So `|V ∪ S|` counts members.
//!
//! In strict mode there is always a failover candidate: the last listed standby stays listed until another one has every commit,
//! and commits wait for both until then. An operator can suspend strict mode until the next standby is listed (`SyncRecord::alone`).
//!
//! The znode and the setting therefore change alternately, and the bound holds before and after each change. A znode that promises
//! more than the previous one is written only when every PostgreSQL process has the new setting and the earlier commits have
//! arrived. (The bound is that of Patroni's `quorum.py`, without counting the leader on both sides.)

mod fitness;
mod lag;
pub(crate) mod method;
mod names;
mod selection;
#[cfg(test)]
mod tests;
mod transition;
mod voters;
pub(crate) mod zones;

pub use fitness::{Fitness, UnfitStandbys};
pub use lag::LaggingStandbys;
pub use method::SyncMethod;
pub use names::{StandbyNames, waits_in_vain};
pub use selection::StandbyHealth;
pub use transition::{Step, SyncBarrier, step};
