//! `monitoring`: writes the scrape configuration, alert rules and dashboard for an existing Prometheus and Grafana.

mod access;
mod directory;
mod file;
mod instructions;
mod request;
mod run;
mod scrape;
mod shared;

pub(crate) use request::Request;
pub(crate) use run::run;
