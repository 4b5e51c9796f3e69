//! Drains the poolers on the balancers before a planned stop of PostgreSQL, so that their clients wait instead of failing.
//!
//! Nothing is paused. HAProxy holds a pooler's logins while this member's health check fails, and `server_lifetime = 0` makes
//! the pooler close each server connection after its transaction. See docs/internals/design-decisions.md.

mod clients;
mod console;
mod defaults;
mod drain;
mod drain_service;
mod fair_share;
mod refresh;
mod restart;
mod sessions;
mod sizing;

pub(crate) use clients::PooledClients;
pub(crate) use console::{Console, ReconnectError};
pub(crate) use defaults::{DefaultsReader, SessionDefaults};
pub(crate) use drain::{CalledOff, PoolerDrain};
pub(crate) use drain_service::{DrainService, Logins};
pub(crate) use refresh::Refresher;
pub(crate) use restart::restart_all;
pub(crate) use sizing::Sizer;
