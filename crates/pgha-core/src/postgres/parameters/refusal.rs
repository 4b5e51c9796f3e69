//! The errors for an invalid parameter name or value.

use super::value::{NumberError, Unit};

/// Why a parameter is rejected. The message follows the parameter's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// PostgreSQL has no such parameter.
    #[error("unknown parameter{}", did_you_mean(nearest.as_deref()))]
    Unknown {
        /// The one that was probably meant.
        nearest: Option<String>,
    },
    /// Only another major version of PostgreSQL has it.
    #[error("this parameter {0}")]
    OtherVersion(String),
    /// The name is not valid in a configuration file.
    #[error("invalid parameter name: expected letters, digits and `_`, with at most one dot")]
    Name,
    /// It is not a parameter at all.
    #[error("a directive of postgresql.conf, not a parameter")]
    Directive,
    /// pgha manages it.
    #[error("managed by pgha: {0}")]
    Owned(&'static str),
    /// It is read-only.
    #[error("this parameter is read-only")]
    Internal,
    /// The value contains NUL, which a C string cannot hold.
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
        /// Whether an integer is expected.
        whole: bool,
        /// The parameter's unit.
        unit: Option<Unit>,
    },
    /// A number with an invalid unit.
    #[error("`{text}` has an invalid unit: expected {}", unit.map_or("none", Unit::names))]
    Unit {
        /// The value.
        text: String,
        /// The parameter's unit.
        unit: Option<Unit>,
    },
    /// A number that overflows.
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
        /// The minimum.
        min: String,
        /// The maximum.
        max: String,
    },
    /// An invalid value of an enum.
    #[error("`{text}` is not a valid value: expected {}", list(words))]
    Word {
        /// The value.
        text: String,
        /// The valid values.
        words: Vec<String>,
    },
    /// It conflicts with other parameters or with this host.
    #[error("{0}")]
    Start(String),
    /// An error from PostgreSQL itself.
    #[error("PostgreSQL reports: {0}")]
    Postgres(String),
}

impl Refusal {
    /// Whether the name is wrong, rather than the value.
    pub fn is_of_name(&self) -> bool {
        matches!(
            self,
            Self::Unknown { .. }
                | Self::OtherVersion(_)
                | Self::Name
                | Self::Directive
                | Self::Owned(_)
                | Self::Internal
        )
    }

    /// Whether it applies to every PostgreSQL version.
    pub fn is_certain(&self) -> bool {
        matches!(self, Self::Name | Self::Directive | Self::Owned(_) | Self::Nul)
    }

    pub(super) fn number(error: NumberError, text: String, whole: bool, unit: Option<Unit>) -> Self {
        match error {
            NumberError::Malformed => Self::Number { text, whole, unit },
            NumberError::Unit => Self::Unit { text, unit },
            NumberError::TooLarge => Self::TooLarge { text },
        }
    }
}

/// The suggestion that ends a message about an unknown name.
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
