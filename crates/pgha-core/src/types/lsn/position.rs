//! A position in the WAL (LSN).

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A byte position in the write-ahead log (`pg_lsn`).
///
/// Printed as PostgreSQL prints it (`16/B374D848`); as a number in JSON, as Patroni's documents hold it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(transparent)]
pub struct Lsn(pub u64);

impl Lsn {
    /// The invalid position `0/0` (`InvalidXLogRecPtr`).
    pub const INVALID: Self = Self(0);

    /// The bytes from `earlier` to `self`; 0 if `self` is not ahead.
    pub fn ahead_of(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 & 0xFFFF_FFFF)
    }
}

/// Text that is not a `pg_lsn`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a WAL position (expected two hexadecimal numbers, as in 16/B374D848)")]
pub struct ParseLsnError(pub String);

impl FromStr for Lsn {
    type Err = ParseLsnError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.trim().split_once('/').and_then(|(high, low)| {
            let part = |digits: &str| {
                (!digits.is_empty() && digits.len() <= 8 && digits.bytes().all(|b| b.is_ascii_hexdigit()))
                    .then(|| u64::from_str_radix(digits, 16).ok())
                    .flatten()
            };
            Some(Self(part(high)? << 32 | part(low)?))
        });
        parsed.ok_or_else(|| ParseLsnError(text.to_owned()))
    }
}
