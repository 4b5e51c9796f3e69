//! A peer to compare with: Patroni from `PyPI`, on hosts of the same kind, with the same ensemble and the same Postgres.

mod haproxy;
mod model;
mod patroni;
mod profile;
mod programs;
mod provision;

pub use self::{
    model::Model,
    patroni::{PATRONI, Peer},
    profile::Profile,
    programs::Programs,
};
