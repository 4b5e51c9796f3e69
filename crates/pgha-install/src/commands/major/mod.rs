//! `pgha-install upgrade --major`: rehearses, runs, finishes or reverts a major upgrade.

mod request;
mod run;
mod steps;

pub(crate) use request::Request;
pub(crate) use run::run;
