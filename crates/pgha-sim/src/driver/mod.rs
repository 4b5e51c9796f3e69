//! The simulated agent. It drives the same [`Member`](pgha_member::member::Member) as `pgha-agent`, in virtual time.

mod act;
pub mod agent;
mod connection;
mod drain;
mod failsafe;
mod ha_loop;
mod interrupted_stop;
mod jobs;
mod observe;
mod orders;
mod other_site;
mod restore;
mod upgrade;
