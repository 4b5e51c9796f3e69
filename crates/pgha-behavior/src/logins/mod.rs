//! Who may log in, from where, to what and how: a model of `pg_hba.conf`, and the comparison of two sets of rules.

mod catalog;
mod classes;
mod compare;
mod grants;
mod method;
mod ports;
mod reported;
mod rule;
mod server;
#[cfg(test)]
mod tests;

pub use catalog::{Catalog, Login, Role};
pub use compare::{Comparison, OwnLines, is_narrower};
pub use grants::grants;
pub use method::{Check, Password};
pub use ports::{Balancer, Pooler};
pub use reported::{Reported, expand};
pub use rule::{Rule, Transport};
pub use server::{Client, Listen, Maps, Server};
