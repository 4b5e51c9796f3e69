//! PostgreSQL's own formats and limits: versions, parameters, `pg_hba.conf`, `pg_waldump` output and connection capacity.

pub mod capacity;
pub mod hba;
pub mod parameters;
pub mod synchronous_commit;
pub mod version;
pub mod waldump;
