//! What the catalogs refer to outside the data directory.

use std::collections::BTreeMap;
use std::path::PathBuf;

use pgha_behavior::outside::{Answer, Place, Probe, Question, Reference};
use serde::{Deserialize, Serialize};

use crate::envelope::Request;

/// How a host runs PostgreSQL, or will.
#[derive(Clone, Serialize, Deserialize)]
pub struct Side {
    /// Its programs.
    pub bin_dir: PathBuf,
    /// A local connection to this port leads to the server itself.
    pub port: u16,
    /// That of the server.
    pub environment: BTreeMap<String, String>,
}

/// Finds what is behind the old server's references.
#[derive(Serialize, Deserialize)]
pub struct Derive {
    /// The old side.
    pub side: Side,
    /// Files in it move with the data.
    pub data_dir: PathBuf,
    /// Those of all databases.
    pub references: Vec<Reference>,
}

impl Request for Derive {
    const NAME: &'static str = "behavior-derive";
    type Answer = Vec<Question>;
}

/// Tries the probes, which are sorted, and answers each. It leaves nothing behind.
#[derive(Serialize, Deserialize)]
pub struct Ask(pub Side, pub Vec<Probe>);

impl Request for Ask {
    const NAME: &'static str = "behavior-ask";
    type Answer = Vec<Answer>;
}

/// Reads a file with the rights of `postgres`, unless it is too large or not a regular file.
#[derive(Serialize, Deserialize)]
pub struct Fetch(pub Side, pub Place);

impl Request for Fetch {
    const NAME: &'static str = "behavior-fetch";
    type Answer = Option<File>;
}

/// Creates a file, and never replaces one. The answer is its path.
#[derive(Serialize, Deserialize)]
pub struct Carry(pub Side, pub File);

impl Request for Carry {
    const NAME: &'static str = "behavior-carry";
    type Answer = PathBuf;
}

/// A file on its way to the new side.
#[derive(Serialize, Deserialize)]
pub struct File {
    /// Where it belongs.
    pub place: Place,
    /// In Base64. It may be a secret.
    pub content: String,
    /// Its own, and then that of each directory above it.
    pub access: Vec<Ownership>,
}

/// Names instead of IDs, which differ between hosts. Those of `postgres` stand in for an unknown one.
#[derive(Serialize, Deserialize)]
pub struct Ownership {
    /// The owner.
    pub user: String,
    /// The group.
    pub group: String,
    /// The permission bits.
    pub mode: u32,
}
