//! What the catalogs refer to, and the queries that list it. They write nothing and lock no table.

use serde::{Deserialize, Serialize};

use super::question::{Kind, Options, Probe};

/// Prints a [`Reference`] per row, from the parameters and the shared catalogs.
pub const SERVER_SQL: &str = include_str!("server.sql");

/// Prints a [`Reference`] per row, from the catalogs of one database. The rows may contain passwords.
pub const DATABASE_SQL: &str = include_str!("database.sql");

/// An object, and something that it needs.
#[derive(Clone, Serialize, Deserialize)]
pub struct Reference {
    /// That of the object.
    pub kind: Kind,
    /// The object's name.
    pub subject: String,
    /// What it needs.
    pub target: Target,
}

/// What an object needs. Only the old host knows which files are behind it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// What needs no further look.
    Probe(Probe),
    /// The options of `CREATE COLLATION`.
    Collation(String),
    /// The name of a time zone.
    Timezone(String),
    /// The value of a dictionary's option, which may be the base name of files in `tsearch_data`.
    Dictionary(String),
    /// A file in `timezonesets`, which may include others.
    Abbreviations(String),
    /// A connection of libpq.
    Connection {
        /// Including those that are not for libpq.
        options: Options,
        /// Otherwise, only its files matter.
        is_used: bool,
        /// A superuser has chosen the options.
        is_trusted: bool,
    },
    /// The same as a connection string.
    Conninfo {
        /// With keywords, or a URI.
        text: String,
        /// Otherwise, only its files matter.
        is_used: bool,
        /// A superuser has chosen the options.
        is_trusted: bool,
    },
    /// The options of a foreign table, or of a foreign server that libpq does not connect to.
    Foreign {
        /// All of them.
        options: Options,
        /// A superuser has chosen them.
        is_trusted: bool,
    },
}

impl Reference {
    /// Rows and clients name time zones too. The old names, which some distributions package separately, are those that go missing.
    pub fn legacy_time_zones() -> Self {
        let script = "SET timezone = 'US/Eastern'; SET timezone = 'Asia/Calcutta'".to_owned();
        Self { kind: Kind::Timezone, subject: "legacy".to_owned(), target: Target::Probe(Probe::Script(script)) }
    }
}

/// A query with one row: digests of how a collation sorts (`order`) and maps the case (`case`) of a fixed set of strings.
pub fn fingerprint(collation: &str) -> String {
    include_str!("fingerprint.sql").replace(":collation", collation)
}
