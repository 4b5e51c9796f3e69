//! The cluster in one thread: the real core of pgha in a world of virtual time, where everything fails.
//!
//! | module | what it is |
//! |---|---|
//! | [`scenario`] | a seed becomes a cluster and a list of faults |
//! | [`world`], [`event`], [`time`] | virtual time, and what happens in it |
//! | [`model`] | small honest models: ZooKeeper, Postgres, its WAL, the network |
//! | `world/` | the models at work, and what machines and people do to them |
//! | [`driver`] | the driver of a member: look, and do what it asks for |
//! | [`mistake`] | what people do to a cluster |
//! | [`oracle`], [`invariant`] | what clients were told, and what must hold |
//! | [`mutant`] | faults in the code that the simulator must find |
//! | [`history`], [`shrink`], [`reach`] | running one, making it small, and what was reached |
//! | [`replay`] | what agents in the field have decided, decided again |

#![forbid(unsafe_code)]

pub mod driver;
pub mod event;
pub mod history;
pub mod invariant;
#[doc(hidden)]
pub mod journal;
pub mod mistake;
pub mod model;
pub mod mutant;
pub mod oracle;
pub mod reach;
pub mod replay;
pub mod scenario;
pub mod shrink;
pub mod time;
pub mod violation;
pub mod world;
mod write;
