//! The major upgrade from PostgreSQL 15 to 17 on Debian 13, with an archive, a pooler, a tablespace and extensions.

pub(crate) mod afterwards;
mod clients;
pub(crate) mod interruptions;
pub(crate) mod outage;
pub(crate) mod refusals;
pub(crate) mod setup;
