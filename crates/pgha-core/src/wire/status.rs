//! Znode `status`: the WAL and slot positions that the leader publishes with each lease renewal.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::codec;
use super::error::WireError;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{NodeName, SlotName};

/// How far the leader had written when it last renewed its lease, and which slots it keeps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// The leader's position.
    #[serde(default, deserialize_with = "position_or_zero")]
    pub optime: Lsn,
    /// How far the leader's slots were: those of members, and those that are there whoever leads.
    #[serde(default, deserialize_with = "slots", skip_serializing_if = "BTreeMap::is_empty")]
    pub slots: BTreeMap<SlotName, Lsn>,
    /// The timeline of these positions. Ours alone.
    #[serde(default, rename = "pgha_timeline", skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// Slots of members, of those that are away too, that the leader keeps WAL for.
    #[serde(default, deserialize_with = "names", skip_serializing_if = "BTreeSet::is_empty")]
    pub retain_slots: BTreeSet<SlotName>,
    /// Permanent logical slots that may have existed on a primary, each with its [`Slot::source`](crate::observation::Slot::source), or
    /// with `None` if the primary has had neither the slot nor its placeholder. No agent creates them again. Ours alone.
    #[serde(
        default,
        rename = "pgha_logical_slots",
        deserialize_with = "sources",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub logical_slots: BTreeMap<SlotName, Option<i32>>,
    /// The same for the logical slots that consumers have created. Patroni does not have this key.
    #[serde(
        default,
        rename = "pgha_undeclared_slots",
        deserialize_with = "sources",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub undeclared_slots: BTreeMap<SlotName, Option<i32>>,
    /// The primary's failover slots, permanent or not. Patroni does not have this key.
    #[serde(
        default,
        rename = "pgha_failover_slots",
        deserialize_with = "names",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    pub failover_slots: BTreeSet<SlotName>,
    /// Where the WAL begins that the primary has yet to archive. Patroni does not have this key.
    #[serde(default, rename = "pgha_unarchived", skip_serializing_if = "Option::is_none")]
    pub unarchived: Option<Lsn>,
}

impl Status {
    /// Reads the znode; a bare number is the leader's position, as in `optime/leader`.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        let (document, expected) = ("znode `status`", "a JSON object with `optime`");
        match codec::read(document, expected, bytes)? {
            Value::Number(number) if number.is_u64() => {
                Ok(Self { optime: Lsn(number.as_u64().unwrap_or_default()), ..Self::default() })
            }
            object => serde_json::from_value(object).map_err(|error| WireError {
                document,
                expected,
                problem: error.to_string(),
            }),
        }
    }

    /// Writes the znode.
    pub fn render(&self) -> Vec<u8> {
        codec::write(self)
    }

    /// The logical slots that have existed, declared or not, with their sources.
    pub fn recorded_slots(&self) -> BTreeMap<&SlotName, Option<i32>> {
        self.undeclared_slots.iter().chain(&self.logical_slots).map(|(name, source)| (name, *source)).collect()
    }

    /// Whether a slot is that of a member: of one of these, or of one that is away.
    pub fn is_of_a_member<'a>(&self, slot: &SlotName, mut members: impl Iterator<Item = &'a NodeName>) -> bool {
        self.retain_slots.contains(slot) || members.any(|name| name.owns(slot))
    }
}

fn position_or_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Lsn, D::Error> {
    codec::position(deserializer).map(Option::unwrap_or_default)
}

/// Positions that are no numbers count as 0, as in Patroni: they hold nothing back. What no slot can be called is left out.
fn slots<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<SlotName, Lsn>, D::Error> {
    let raw = Option::<BTreeMap<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
    let position = |value: &Value| Lsn(codec::whole_number(value).unwrap_or_default());
    Ok(raw.iter().filter_map(|(name, value)| Some((SlotName::parse(name)?, position(value)))).collect())
}

fn names<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeSet<SlotName>, D::Error> {
    let raw = Option::<Vec<String>>::deserialize(deserializer)?.unwrap_or_default();
    Ok(raw.iter().filter_map(|name| SlotName::parse(name)).collect())
}

fn sources<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<SlotName, Option<i32>>, D::Error> {
    let raw = Option::<BTreeMap<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
    let source = |value: &Value| i32::try_from(value.as_i64()?).ok();
    Ok(raw.iter().filter_map(|(name, value)| Some((SlotName::parse(name)?, source(value)))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_forms_are_read() {
        assert_eq!(Status::parse(b"67395656").unwrap().optime, Lsn(67_395_656));
        let status = Status::parse(br#"{"optime":"5","slots":null,"retain_slots":null}"#).unwrap();
        assert_eq!(status.render(), br#"{"optime":5}"#);
        for bad in [&b""[..], b"-1", b"\"x\"", b"[]x", br#"{"optime":-1}"#] {
            assert!(Status::parse(bad).is_err());
        }
    }
}
