//! The major upgrade from PostgreSQL 15 to 17 on Debian 13, with an archive, a pooler, a tablespace and extensions.

pub(crate) mod afterwards;
pub(crate) mod cases;
mod clients;
pub(crate) mod interruptions;
pub(crate) mod outage;
mod profile;
pub(crate) mod refusals;
pub(crate) mod setup;
