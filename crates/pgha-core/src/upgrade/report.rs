//! The rehearsal of a major upgrade, and what it has found.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::postgres::version::PgVersion;
use crate::types::time::Millis;

/// What to rehearse.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RehearsalRequest {
    /// The new version.
    pub to: PgVersion,
    /// Its programs.
    pub bin_dir: PathBuf,
    /// The operator's query; by default `restore.test_query`.
    pub query: Option<String>,
    /// Its database; by default `restore.test_database`.
    pub database: Option<String>,
}

/// The consequence of a concern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Weight {
    /// The upgrade is refused.
    Blocker,
    /// Something is lost, so the operator must consent.
    Loss,
    /// The upgrade deals with it.
    Note,
}

/// Something that would fail, be lost or change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Concern {
    /// Its consequence.
    pub weight: Weight,
    /// The object by name, and what happens to it.
    pub what: String,
    /// What the operator can do.
    pub remedy: Option<String>,
}

/// The result of a rehearsal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    /// The most serious first.
    pub concerns: Vec<Concern>,
    /// How long `pg_upgrade` took, if it succeeded.
    pub pg_upgrade: Option<Millis>,
    /// The expected time without writes, unless a step has failed.
    pub outage: Option<Millis>,
}

/// The progress of the current or most recent rehearsal on a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RehearsalState {
    /// It is at this step.
    Running(String),
    /// It has a result, which may have blockers.
    Done(Rehearsal),
    /// It has none, for example because the disk is too small.
    Failed(String),
}
