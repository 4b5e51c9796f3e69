//! The inventory: the TOML file in which an operator describes the cluster.
//!
//! ```text
//!  inventory.toml ──► schema ──► validate/SECTION ──► model
//! ```
//!
//! A new key is a field in `schema.rs`, its check and default in the file of its section in `validate/`, and a field in
//! `model.rs`. The first field's doc comment becomes its row in `docs/reference/inventory.md`; end it with
//! `Default: TEXT.` if validation supplies one.

#![forbid(unsafe_code)]

pub mod address;
mod adoption;
pub mod atomic_file;
mod authentication;
mod backup_schema;
pub mod backups;
mod clone;
pub mod edit;
mod environment;
mod error;
mod file;
pub mod hooks;
mod host;
mod host_groups;
pub mod limits;
pub mod model;
pub mod network;
pub mod pairing;
pub mod pasted;
mod paths;
pub mod platform;
mod pooler;
mod problem;
mod repository;
mod role;
pub mod schedule;
mod schema;
pub mod setting;
mod spanned;
pub mod sql_objects;
mod sql_schema;
mod standby_cluster;
mod time_limit;
mod validate;
mod virtual_ip;

pub use adoption::{ADOPTED_REPLICATION_USER, Adoption, AdoptionIntent, SourceHost};
pub use authentication::Authentication;
pub use backup_schema::{RestoreTestSection, S3KeyType, S3Section, UriStyle};
pub use clone::{CloneSection, CloneSource};
pub use environment::Environment;
pub use error::InventoryError;
pub use file::{load, load_other, load_text, load_without_files, load_without_secrets, parse, read, write};
pub use paths::unsuitable;
pub use pooler::{Pooler, PoolerSection};
pub use repository::{Repository, RepositoryKey};
pub use role::Role;
pub use schema::{
    AdoptSection, ArchiveSection, ClusterSection, HaproxySection, HostSection, Inventory, Manager, PostgresSection,
    ReadBalance, RepositorySection, RestSection, SlotSection, SlotType, SourceHostSection, SshSection, Synchronous,
    Tls, ZookeeperSection, ZookeeperTls,
};
pub use spanned::Spanned;
pub use sql_schema::{DatabaseSection, RoleSection};
pub use standby_cluster::{ExternalSource, Source, StandbyCluster, StandbyClusterSection};
pub use time_limit::TimeLimit;
pub use virtual_ip::VirtualIp;
