//! Facts: the actual state of a host, collected by one script and from its agent.

mod agent_report;
mod gather;
mod model;
mod network;
mod parse;
mod probes;
mod sources;

pub use gather::{FactsError, gather};
pub use model::{
    ClockAhead, DataDir, DiskFact, Facts, FileFact, ListenerFact, PgbackrestVersions, PgbouncerBuild, StoredBackups,
    UnitFact,
};
pub use network::{Device, VirtualIpFacts};
pub use probes::Probes;
pub use sources::{RepositoryError, SourceQuery, Sources};
