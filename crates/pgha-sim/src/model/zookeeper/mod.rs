//! A model of ZooKeeper: its servers and sessions, its znodes, and the damage that operators do to them.

mod damage;
mod ensemble;
mod tree;

pub use damage::{Damage, put};
pub use ensemble::{Ensemble, Server, Session, place_of};
pub use tree::{SessionId, Tree, Znodes};
