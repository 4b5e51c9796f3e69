//! Parameters of the running server, compared with the values that pgha wrote.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A parameter of the running server that the agent monitors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningSetting {
    /// Its name, in lower case.
    pub name: String,
    /// `pg_settings.reset_val`: the value that a new session gets.
    pub value: String,
    /// The value that pgha expects.
    pub expected: Expected,
    /// Where the value comes from.
    pub origin: Origin,
    /// A reload does not change it.
    #[serde(default)]
    pub needs_restart: bool,
}

/// The value that pgha expects for a parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expected {
    /// pgha manages the parameter and wrote this value.
    Value(String),
    /// pgha manages the parameter; any value from one of the agent's files is correct.
    FromAgent,
    /// The user manages the parameter.
    Anything,
}

/// Where a value comes from (`pg_settings.source` and `sourcefile`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The built-in default.
    Default,
    /// A file that the agent writes.
    Agent,
    /// `postgresql.auto.conf`.
    AlterSystem,
    /// Another file.
    File(String),
    /// Any other source, as PostgreSQL names it: `command line`, `environment variable`, `database`, `user`.
    Other(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("the built-in default"),
            Self::Agent => f.write_str("an edit of a file that pgha manages"),
            Self::AlterSystem => f.write_str("ALTER SYSTEM"),
            Self::File(path) => f.write_str(path),
            Self::Other(words) => f.write_str(words),
        }
    }
}

impl RunningSetting {
    /// Whether pgha's value is overridden. A value that is only pending a restart is not.
    pub fn is_overridden(&self) -> bool {
        let by_agent = matches!(self.origin, Origin::Default | Origin::Agent);
        match &self.expected {
            Expected::Value(value) => *value != self.value && !(by_agent && self.needs_restart),
            Expected::FromAgent => !by_agent,
            Expected::Anything => false,
        }
    }

    /// Whether pgha's value is pending a restart.
    pub fn awaits_restart(&self) -> bool {
        let differs = matches!(&self.expected, Expected::Value(value) if *value != self.value);
        differs && self.needs_restart && !self.is_overridden()
    }

    /// Whether rewriting the configuration files and reloading removes the override.
    pub fn can_be_undone(&self) -> bool {
        self.is_overridden() && !self.needs_restart && !matches!(self.origin, Origin::Other(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archiving(value: &str, origin: Origin) -> RunningSetting {
        let (name, expected) = ("archive_command".to_owned(), Expected::Value("put %p".to_owned()));
        RunningSetting { name, value: value.to_owned(), expected, origin, needs_restart: false }
    }

    #[test]
    fn a_value_from_another_source_is_an_override() {
        assert!(!archiving("put %p", Origin::Agent).is_overridden());
        assert!(archiving("/bin/true", Origin::AlterSystem).can_be_undone());
        assert!(archiving("/bin/true", Origin::Agent).can_be_undone(), "the file was edited");
        let by_command_line = archiving("/bin/true", Origin::Other("command line".to_owned()));
        assert!(by_command_line.is_overridden() && !by_command_line.can_be_undone());
        let waits = RunningSetting { needs_restart: true, ..archiving("get %p", Origin::Agent) };
        assert!(!waits.is_overridden() && waits.awaits_restart(), "a new value of pgha's own waits for a restart");
        assert!(!archiving("put %p", Origin::Agent).awaits_restart());
        let expecting = |expected| RunningSetting { expected, ..archiving("x", Origin::AlterSystem) };
        assert!(expecting(Expected::FromAgent).is_overridden());
        assert!(!expecting(Expected::Anything).is_overridden(), "it is the user's own");
    }
}
