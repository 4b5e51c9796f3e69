//! The requests for a server's settings and environment. Their answers may contain secrets.

use std::collections::BTreeSet;

use pgha_behavior::settings::parameters::Question;
use pgha_behavior::settings::{Server, Values};
use serde::{Deserialize, Serialize};

use crate::adopt::survey::Postmaster;
use crate::envelope::Request;

/// Reads what a new session of this server gets.
#[derive(Serialize, Deserialize)]
pub struct ReadSettings(pub Postmaster);

impl Request for ReadSettings {
    const NAME: &'static str = "behavior-read-settings";
    type Answer = Server;
}

/// Reads the environment of this postmaster, without pgha's library.
#[derive(Serialize, Deserialize)]
pub struct ReadEnvironment(pub Postmaster);

impl Request for ReadEnvironment {
    const NAME: &'static str = "behavior-read-environment";
    type Answer = Values;
}

/// Returns those of these paths that `postgres` can reach. Each follows the name of its variable.
#[derive(Serialize, Deserialize)]
pub struct FindPaths(pub BTreeSet<(String, String)>);

impl Request for FindPaths {
    const NAME: &'static str = "behavior-find-paths";
    type Answer = BTreeSet<(String, String)>;
}

/// Lets PostgreSQL parse values, or tell its defaults. No server is needed.
#[derive(Serialize, Deserialize)]
pub struct ParseSettings {
    /// PostgreSQL's programs.
    pub bin_dir: String,
    /// They appear in a process list, so none may be about a secret.
    pub questions: Vec<Question>,
}

impl Request for ParseSettings {
    const NAME: &'static str = "behavior-parse-settings";
    /// Without those that it rejects.
    type Answer = Vec<(Question, String)>;
}

/// Stores a [`Record`] of a source's primary on its host.
#[derive(Serialize, Deserialize)]
pub struct RecordSource(pub Postmaster);

impl Request for RecordSource {
    const NAME: &'static str = "behavior-record-source";
    type Answer = ();
}

/// Returns what [`RecordSource`] has stored on this host.
#[derive(Serialize, Deserialize)]
pub struct RecallSource;

impl Request for RecallSource {
    const NAME: &'static str = "behavior-recall-source";
    type Answer = Option<Record>;
}

/// How a source's manager runs a primary. The way back cannot observe that, because the manager is stopped.
#[derive(Serialize, Deserialize)]
pub struct Record {
    /// The parameters that are set.
    pub parameters: Values,
    /// The postmaster's environment.
    pub environment: Values,
}
