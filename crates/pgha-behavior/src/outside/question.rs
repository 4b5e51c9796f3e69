//! What is asked of a host, and its answers.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// One thing that an object needs. The questions of an object share a name.
#[derive(Clone, Serialize, Deserialize)]
pub struct Question {
    /// The first part of the name.
    pub kind: Kind,
    /// The second part of the name.
    pub subject: String,
    /// Objects that need the same thing have equal probes.
    pub probe: Probe,
}

/// What needs something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Of C functions, a preloaded one, or an output plugin.
    Library,
    /// Its control file.
    Extension,
    /// What a PL/Python or PL/Perl function imports.
    Module,
    /// Of text search.
    Dictionary,
    /// Of a parameter or an expression.
    Timezone,
    /// A value of `timezone_abbreviations`.
    Abbreviations,
    /// That of a database.
    Locale,
    /// The locale of a parameter such as `lc_monetary`.
    Format,
    /// By its locale.
    Collation,
    /// With its user mappings.
    ForeignServer,
    /// With a file or a program.
    ForeignTable,
    /// Of logical replication.
    Subscription,
}

/// Those of a connection or a foreign table. They may contain passwords.
pub type Options = BTreeMap<String, String>;

/// What a host tries as the user `postgres`, in this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Probe {
    /// Starts a scratch server with one more item in a list parameter. If that works, later probes have it too.
    Parameter {
        /// The order of the items.
        position: u32,
        /// That of the parameter.
        name: String,
        /// As it is written in the list.
        item: String,
    },
    /// Runs statements in a scratch server. They may insert into the table `facts`.
    Script(String),
    /// Reads a file that is carried over if the new side lacks it.
    File(Place),
    /// Looks for a file that is never carried over, such as the data of a foreign table.
    Readable(PathBuf),
    /// Looks for a program.
    Program(String),
    /// Looks up a connection service.
    Service(String),
    /// Logs in to PostgreSQL.
    Login(Options),
    /// Connects to a host and a port.
    Tcp(String, u16),
}

/// Where a file is, in terms that hold for both sides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Place {
    /// Below PostgreSQL's `share` directory. Its content must be the same. That of the others may depend on the host.
    Share(String),
    /// Below the home directory of `postgres`.
    Home(String),
    /// At the same path everywhere.
    Absolute(PathBuf),
    /// The connection service files. On the new side they become the system's, because members have the user's for themselves.
    Services,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Share(file) => f.write_str(file),
            Self::Home(file) => write!(f, "~postgres/{file}"),
            Self::Absolute(path) => write!(f, "{}", path.display()),
            Self::Services => f.write_str("pg_service.conf"),
        }
    }
}

/// Properties by name, such as `sort order`. Only the names are ever printed.
pub type Facts = BTreeMap<String, String>;

/// The result of a [`Probe`].
pub type Answer = Result<Facts, Refusal>;

/// Those of one host.
pub type Answers = BTreeMap<Probe, Answer>;

/// Why a probe has failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Refusal {
    /// The error of PostgreSQL or of the system.
    pub message: String,
    /// A file does not exist.
    pub is_missing: bool,
}
