//! The Patroni cluster of the benchmark, with the same hosts, ZooKeeper and PostgreSQL as pgha's.

mod balancer;
mod model;
mod patroni;
mod profile;
mod programs;
pub mod provision;

pub use self::{
    model::Model,
    patroni::{PATRONI, admit, install_patroni},
    profile::Profile,
    programs::Programs,
};
