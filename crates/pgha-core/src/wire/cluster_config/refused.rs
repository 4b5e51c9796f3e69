//! An invalid setting, with the cause and the fallback that applies.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::settings::{PARAMETERS, SYNCHRONOUS_MODE};
use crate::types::name::SlotName;

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refused {
    /// Its dotted name.
    pub key: String,
    /// Why it is invalid; the message follows the name.
    pub why: String,
}

impl Refused {
    /// An invalid cluster-wide PostgreSQL parameter.
    pub fn parameter(name: &str, why: &impl fmt::Display) -> Self {
        Self { key: format!("{PARAMETERS}{name}"), why: why.to_string() }
    }

    /// An invalid permanent slot.
    pub fn slot(name: &SlotName, why: &impl fmt::Display) -> Self {
        Self { key: format!("slots.{name}"), why: why.to_string() }
    }

    /// What applies while the invalid setting is stored.
    pub fn meanwhile(&self) -> &'static str {
        if self.key == SYNCHRONOUS_MODE {
            "commits wait for standbys until it is corrected"
        } else if self.key.starts_with("slots.") {
            "the slot is ignored"
        } else {
            "the default applies"
        }
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.why)
    }
}
