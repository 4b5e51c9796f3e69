//! What runs on a host on request: the subcommands of `pgha-agent`, one folder per operation.
//!
//! Each module imports only those below it:
//!
//! ```text
//!  task            serves the installer's typed requests
//!  behavior        what the comparison before a move asks of a host
//!  adopt           surveys and controls the source of an adoption
//!  host            what pgha's units run beside ZooKeeper, HAProxy, keepalived and PostgreSQL
//!  drill           isolates a host
//!  measure         the disks and the network of a host
//!  major           a major upgrade and its rehearsal
//!  restore         a restored copy, a restore test or a clone
//!  backup          takes and checks backups on the archive host
//!  zookeeper       a ZooKeeper session outside the agent
//!  system          users, programs and files, for requests that run as root
//! ```

#![expect(missing_docs, reason = "a part of pgha-agent, whose comments do not repeat a name")]

mod adopt;
pub mod backup;
mod behavior;
mod drill;
pub mod host;
pub mod major;
mod measure;
pub mod restore;
mod system;
pub mod task;
pub mod zookeeper;
