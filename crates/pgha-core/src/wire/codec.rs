//! JSON helpers for all documents, including lenient parsing of the scalar formats that Patroni accepts.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::error::WireError;
use crate::postgres::parameters::value::{Unit, parse_long};
use crate::types::lsn::Lsn;
use crate::types::time::Millis;

/// Gives a type `parse` and `render`.
macro_rules! document {
    ($type:ty, $name:literal, $expected:literal) => {
        impl $type {
            /// Reads the document.
            pub fn parse(bytes: &[u8]) -> Result<Self, $crate::wire::WireError> {
                $crate::wire::codec::read($name, $expected, bytes)
            }

            /// Writes the document in Patroni's compact form.
            pub fn render(&self) -> Vec<u8> {
                $crate::wire::codec::write(self)
            }
        }
    };
}
pub(crate) use document;

/// Reads JSON. A repeated key, which is an error at first, counts once (the last one, as in Python) by way of [`Value`].
pub(crate) fn read<T: DeserializeOwned>(
    document: &'static str,
    expected: &'static str,
    bytes: &[u8],
) -> Result<T, WireError> {
    if let Ok(read) = serde_json::from_slice(bytes) {
        return Ok(read);
    }
    serde_json::from_slice::<Value>(bytes).and_then(serde_json::from_value).map_err(|error| WireError {
        document,
        expected,
        problem: error.to_string(),
    })
}

/// Writes compact JSON.
#[expect(
    clippy::expect_used,
    reason = "serializing fails only for maps whose keys are not text, and no document has one"
)]
pub(crate) fn write<T: Serialize>(document: &T) -> Vec<u8> {
    serde_json::to_vec(document).expect("documents have text for keys")
}

/// Text from a string, number or boolean, as Postgres spells them; `None` for anything else.
pub(super) fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(true) => Some("on".to_owned()),
        Value::Bool(false) => Some("off".to_owned()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// A boolean, or a word that Patroni takes for one.
pub(super) fn truth(value: &Value) -> Option<bool> {
    match value {
        Value::Bool(flag) => Some(*flag),
        Value::Number(number) => match number.as_u64() {
            Some(0) => Some(false),
            Some(1) => Some(true),
            _ => None,
        },
        Value::String(word) => match word.to_ascii_lowercase().as_str() {
            "on" | "true" | "yes" | "1" => Some(true),
            "off" | "false" | "no" | "0" => Some(false),
            _ => None,
        },
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// A whole number of 0 or more, or text that holds one.
pub(super) fn whole_number(value: &Value) -> Option<u64> {
    match value {
        Value::Number(number) => number.as_u64(),
        Value::String(digits) => digits.trim().parse().ok(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

/// A whole number, counted in `unit`, read as Patroni reads it (`parse_int`): text may be hexadecimal, have a fraction, which
/// is rounded, or another unit, which is converted.
pub(super) fn long(value: &Value, unit: Option<Unit>) -> Option<i64> {
    let text = match value {
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => return None,
    };
    parse_long(&text, unit).ok()
}

/// A whole number of seconds, or text with a unit.
pub(super) fn seconds(value: &Value) -> Option<Millis> {
    let seconds = u64::try_from(long(value, Some(Unit::SECOND))?).ok()?;
    seconds.checked_mul(1000).map(Millis)
}

/// A whole number of milliseconds, or text with a unit.
pub(super) fn milliseconds(value: &Value) -> Option<Millis> {
    u64::try_from(long(value, Some(Unit::MILLISECOND))?).ok().map(Millis)
}

/// Whether Python takes it for true; a word for a boolean is that boolean.
pub(super) fn truthy(value: &Value) -> bool {
    truth(value).unwrap_or(match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(object) => !object.is_empty(),
    })
}

/// For `deserialize_with`: a position as a number, or as text that holds a number.
pub(super) fn position<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Lsn>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    match &value {
        Value::Null => Ok(None),
        other => match whole_number(other) {
            Some(number) => Ok(Some(Lsn(number))),
            None => Err(D::Error::custom(format_args!("a WAL position is not a number: {other}"))),
        },
    }
}

/// For `skip_serializing_if`.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
pub(super) fn is_false(value: &bool) -> bool {
    !value
}
