//! Validated identifiers: names of clusters, members, slots and replication connections, system identifiers and epochs.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A name that may not be used; says which and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{name}` is not a valid {what}: use 1 to {LONGEST} letters, digits, `-`, `_` or `.`, beginning with a letter or digit"
)]
pub struct NameError {
    /// What the name was for.
    pub what: &'static str,
    /// The name.
    pub name: String,
}

/// The longest name, in bytes. A [`StreamName`] adds a separator and a token, and has to fit into the 63 bytes that Postgres
/// shows of an `application_name`.
const LONGEST: usize = 50;

fn check(what: &'static str, name: &str) -> Result<(), NameError> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    let good =
        (1..=LONGEST).contains(&name.len()) && name.bytes().all(plain) && name.as_bytes()[0].is_ascii_alphanumeric();
    if good { Ok(()) } else { Err(NameError { what, name: name.to_owned() }) }
}

macro_rules! name {
    ($(#[$doc:meta])* $type:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
        #[serde(try_from = "String", into = "String")]
        pub struct $type(Arc<str>);

        impl $type {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $type {
            type Error = NameError;

            fn try_from(name: String) -> Result<Self, NameError> {
                Self::try_from(name.as_str())
            }
        }

        impl TryFrom<&str> for $type {
            type Error = NameError;

            fn try_from(name: &str) -> Result<Self, NameError> {
                check($what, name).map(|()| Self(name.into()))
            }
        }

        impl From<$type> for String {
            fn from(name: $type) -> String {
                name.0.as_ref().to_owned()
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

name!(
    /// The cluster's name (Patroni's `scope`).
    ClusterName,
    "cluster name"
);
name!(
    /// A member's name, unique in its cluster.
    NodeName,
    "node name"
);
name!(
    /// The name of a zone: hosts that can fail together.
    ZoneName,
    "zone name"
);

impl NodeName {
    /// For a name that pgha chooses itself.
    pub(crate) fn constant(name: &'static str) -> Self {
        Self(name.into())
    }

    /// The replication slot that this member uses on the node it streams from.
    ///
    /// Patroni's rule (`slot_name_from_member_name`): lower case, `-` and `.` become `_`; what else remains is legal.
    pub fn slot(&self) -> SlotName {
        let differs = |byte: u8| byte.is_ascii_uppercase() || matches!(byte, b'-' | b'.');
        if self.0.bytes().any(differs) {
            SlotName(self.0.to_ascii_lowercase().replace(['-', '.'], "_").into())
        } else {
            SlotName(self.0.clone())
        }
    }

    /// Whether that slot is this member's: [`Self::slot`], without making it.
    pub fn owns(&self, slot: &SlotName) -> bool {
        let plain = |byte: u8| if matches!(byte, b'-' | b'.') { b'_' } else { byte.to_ascii_lowercase() };
        let same = || self.0.bytes().rev().map(plain).eq(slot.0.bytes().rev());
        // Names of one cluster differ near their end, if at all.
        Arc::ptr_eq(&self.0, &slot.0) || self.0.len() == slot.0.len() && same()
    }
}

/// The name under which a member's standby streams (its `application_name`): the member's name and a token.
///
/// Postgres takes every connection that bears a listed name for a synchronous standby (`SyncRepGetStandbyPriority` compares
/// `application_name`, and nothing else). So the name that counts is one that nobody else can have: the agent draws the token
/// anew for each start of its Postgres, and only that Postgres gets to know it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StreamName {
    member: NodeName,
    text: Arc<str>,
}

impl StreamName {
    /// How many characters a token has: 62 bits.
    pub const TOKEN: usize = 12;

    /// What stands between name and token. No member's name has it.
    const SEPARATOR: char = '~';

    /// The name with this token: [`Self::TOKEN`] digits or lower-case letters, for Postgres does not heed the case of names.
    pub fn new(member: NodeName, token: &str) -> Option<Self> {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        let good = token.len() == Self::TOKEN && token.bytes().all(plain);
        let text = format!("{member}{}{token}", Self::SEPARATOR).into();
        good.then_some(Self { member, text })
    }

    /// Reads one.
    pub fn parse(text: &str) -> Option<Self> {
        let (member, token) = text.rsplit_once(Self::SEPARATOR)?;
        Self::new(NodeName::try_from(member).ok()?, token)
    }

    /// The member that announces it.
    pub fn member(&self) -> &NodeName {
        &self.member
    }

    /// The name as Postgres knows it.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl TryFrom<String> for StreamName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).ok_or_else(|| format!("`{text}` is not a member's name, `{}` and a token", Self::SEPARATOR))
    }
}

impl From<StreamName> for String {
    fn from(name: StreamName) -> Self {
        name.text.as_ref().to_owned()
    }
}

impl fmt::Display for StreamName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A replication slot's name: 1 to 63 lower-case letters, digits and underscores (`ReplicationSlotValidateName`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, schemars::JsonSchema)]
#[schemars(with = "String")]
pub struct SlotName(Arc<str>);

impl SlotName {
    /// For a name that pgha chooses itself.
    pub(crate) fn constant(name: &'static str) -> Self {
        Self(name.into())
    }

    /// The name, if it can be one.
    pub fn parse(name: &str) -> Option<Self> {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        ((1..=63).contains(&name.len()) && name.bytes().all(plain)).then(|| Self(name.into()))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SlotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Serialize for SlotName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SlotName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::parse(&name).ok_or_else(|| serde::de::Error::custom(format!("`{name}` is not a valid slot name")))
    }
}

/// PostgreSQL's 64-bit system identifier, made by `initdb`, equal on every copy of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct SystemId(pub u64);

impl fmt::Display for SystemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of one leadership: greater for each new owner of the `leader` znode, never used twice.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(transparent)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The epoch after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_checked() {
        for good in ["db1", "pg-0.example.org", "A_b"] {
            assert!(NodeName::try_from(good).is_ok(), "{good} refused");
        }
        for bad in ["", "-a", ".a", "a/b", "a b", "ä", &"x".repeat(51)] {
            assert!(NodeName::try_from(bad).is_err(), "{bad} taken");
        }
    }

    #[test]
    fn a_stream_has_a_token_and_fits() {
        let longest = NodeName::try_from("x".repeat(LONGEST)).unwrap();
        let stream = StreamName::new(longest.clone(), "abc123def456").unwrap();
        assert_eq!(stream.as_str().len(), 63);
        assert_eq!(StreamName::parse(stream.as_str()).unwrap().member(), &longest);
        for wrong in ["db1", "db1~", "db1~short", "db1~ABC123DEF456", "~abc123def456", "db1~abc123def456~"] {
            assert!(StreamName::parse(wrong).is_none(), "{wrong} taken");
        }
    }

    #[test]
    fn slots_follow_patroni() {
        assert_eq!(NodeName::try_from("PG-0.lab").unwrap().slot().as_str(), "pg_0_lab");
        assert!(SlotName::parse("pg_0_lab").is_some());
        for bad in ["", "PG", "a-b", "x'; DROP", &"a".repeat(64)] {
            assert!(SlotName::parse(bad).is_none(), "{bad} taken");
        }
    }
}
