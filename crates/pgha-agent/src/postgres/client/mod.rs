//! SQL connections to PostgreSQL, and the queries that the agent runs over them.

pub(crate) mod catalog;
pub(crate) mod connector;
pub(crate) mod databases;
pub(crate) mod foreign_senders;
pub(crate) mod heartbeat;
pub(crate) mod last_segment;
pub(crate) mod locales;
pub(crate) mod login;
pub(crate) mod recovery_conflict;
pub(crate) mod row;
pub(crate) mod session;
pub(crate) mod unlogged;
