//! Roles, databases and what they contain, as resources: each compares its entry in the inventory with the facts of the
//! catalog, and returns the statements that are needed. Nothing is dropped, and an omitted key is not compared.

mod change;
mod connect;
mod contents;
mod database;
mod difference;
mod grants;
mod role;
mod settings;

pub use change::{Difference, SqlChange};
pub(crate) use change::{Name, Statement};
pub(crate) use connect::{new_database_query, restored_database_query};
pub(crate) use difference::difference;
