//! The REST API. It is compatible with Patroni's, so that HAProxy, `patronictl`, dashboards and scripts work unchanged.
//!
//! Responses come from the last snapshot that the HA loop published; only requests that change something reach the
//! loop. One thread serves all clients, so nothing here may wait for a disk, or for a lock that is held during disk
//! I/O.

mod access;
mod activity;
mod adoption;
mod api;
mod audit;
mod backup_offers;
mod backup_request;
mod backups;
mod body_limit;
mod configuration;
mod connection_limiter;
mod continue_alone;
mod cut_off;
mod documents;
mod failsafe;
mod forward;
mod health;
mod listener;
mod lost_hosts;
mod metrics;
mod page;
mod peer_identity;
mod pgha_status;
mod pooler;
mod prewarm;
#[cfg(test)]
mod released;
mod requests;
mod restart;
mod restore;
mod restore_point;
mod routes;
mod server;
mod site;
mod source;
mod switchover;
#[cfg(test)]
mod tests;
mod timeout;
mod unlogged;
mod upgrade;
mod upgrade_files;
mod wal;
mod witness;

pub(crate) use server::serve;
