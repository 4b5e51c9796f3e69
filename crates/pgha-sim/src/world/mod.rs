//! The simulated environment of the agents. `state` holds the data; the other files handle one kind of event each.
//!
//! ```text
//!   scenario ──► faults ─┐
//!                        ▼
//!   queue ──► event ──► world ──► agents (the real core decides) ──► models ──► more events
//!                        │
//!                        └──► invariants, after every event that could violate them
//! ```

mod adoption;
mod archiving;
mod clients;
mod commits;
mod continue_alone;
mod delay;
mod disturbances;
mod ensemble;
mod event_loop;
mod faults;
mod fitness;
mod freezer;
mod host;
mod library;
mod logins;
mod machine;
mod mistakes;
mod pooler;
pub(crate) mod postgres;
mod replication;
mod restore;
mod settings;
mod site_link;
mod site_operator;
mod slot_sync;
mod slot_work;
mod source;
mod state;
mod subtransactions;
mod two_sites;
mod upgrade;
mod zookeeper_leader;

pub use host::{Host, LeaseRecord};
pub use state::World;
