//! Why a setting is refused, in words for the person who asked for it.

use super::value::{NoNumber, Unit};

/// Why a setting is refused. Its words follow the setting's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Postgres has no such setting.
    #[error("unknown parameter{}", did_you_mean(nearest.as_deref()))]
    Unknown {
        /// The one that was probably meant.
        nearest: Option<String>,
    },
    /// No setting can have this name in a file.
    #[error("invalid parameter name: expected letters, digits and `_`, with at most one dot")]
    Name,
    /// It is not a parameter at all.
    #[error("a directive of postgresql.conf, not a parameter")]
    Directive,
    /// pgha sets it.
    #[error("managed by pgha: {0}")]
    Owned(&'static str),
    /// Nobody can set it.
    #[error("this parameter is read-only")]
    Internal,
    /// A text of C cannot hold this character.
    #[error("a value cannot contain a NUL character")]
    Nul,
    /// Not a boolean.
    #[error("`{text}` is not a boolean: expected on or off (or true, false, yes, no, 1, 0)")]
    Bool {
        /// The value.
        text: String,
    },
    /// Not a number.
    #[error("`{text}` is not {}{}", if *whole { "an integer" } else { "a number" }, expected_unit(*unit))]
    Number {
        /// The value.
        text: String,
        /// Whether it has no fraction.
        whole: bool,
        /// In what it is counted.
        unit: Option<Unit>,
    },
    /// A number with something behind it that is no unit.
    #[error("`{text}` has an invalid unit: expected {}", unit.map_or("none", Unit::names))]
    Unit {
        /// The value.
        text: String,
        /// In what it is counted.
        unit: Option<Unit>,
    },
    /// A number that is beyond any range.
    #[error("`{text}` is too large for a 32-bit integer")]
    TooLarge {
        /// The value.
        text: String,
    },
    /// A number out of range.
    #[error("`{text}` is out of range: expected {min} to {max}")]
    Range {
        /// The value.
        text: String,
        /// The least.
        min: String,
        /// The greatest.
        max: String,
    },
    /// A word that is not one of an enum's.
    #[error("`{text}` is not a valid value: expected {}", list(words))]
    Word {
        /// The value.
        text: String,
        /// The words.
        words: Vec<String>,
    },
    /// It does not fit what else is set, or this host.
    #[error("{0}")]
    Start(String),
    /// What Postgres itself says of it.
    #[error("PostgreSQL reports: {0}")]
    Postgres(String),
}

impl Refusal {
    /// Whether it is the name that is wrong, not the value.
    pub fn is_of_name(&self) -> bool {
        matches!(self, Self::Unknown { .. } | Self::Name | Self::Directive | Self::Owned(_) | Self::Internal)
    }

    /// Whether it holds for every version of Postgres.
    pub fn is_certain(&self) -> bool {
        matches!(self, Self::Name | Self::Directive | Self::Owned(_) | Self::Nul)
    }

    pub(super) fn number(error: NoNumber, text: String, whole: bool, unit: Option<Unit>) -> Self {
        match error {
            NoNumber::Malformed => Self::Number { text, whole, unit },
            NoNumber::Unit => Self::Unit { text, unit },
            NoNumber::TooLarge => Self::TooLarge { text },
        }
    }
}

/// The end of a sentence about a name that is not known.
pub(crate) fn did_you_mean(nearest: Option<&str>) -> String {
    nearest.map_or_else(String::new, |name| format!("; did you mean `{name}`?"))
}

fn expected_unit(unit: Option<Unit>) -> String {
    match unit {
        Some(unit) => format!(" with an optional unit ({})", unit.names()),
        None => " (this parameter has no unit)".to_owned(),
    }
}

fn list(words: &[String]) -> String {
    let words: Vec<&str> = words.iter().map(|word| if word.is_empty() { "(empty)" } else { word }).collect();
    words.join(", ")
}
