//! Znode `failover`: a requested switchover or failover.

use serde::{Deserialize, Serialize};

use super::codec;
use super::error::WireError;
use super::iso_time::{IsoTime, ParseIsoTimeError};
use crate::types::name::NodeName;

/// A change of leader that somebody asked for.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(try_from = "Raw", into = "Raw")]
pub struct FailoverRequest {
    /// The leader that shall step down; with it the request is a switchover, and void under another leader.
    pub leader: Option<NodeName>,
    /// The member that shall lead; any that can if it is absent.
    pub member: Option<NodeName>,
    /// When, if not now.
    pub scheduled_at: Option<IsoTime>,
    /// Proceed even if a transaction through the pooler outlasts the drain.
    pub force: bool,
}

#[derive(Serialize, Deserialize)]
struct Raw {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leader: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scheduled_at: Option<String>,
    /// Patroni's tools ignore it.
    #[serde(default, skip_serializing_if = "codec::is_false")]
    pgha_force: bool,
}

const DOCUMENT: &str = "znode `failover`";
const EXPECTED: &str = "a JSON object with `leader`, `member` and `scheduled_at`";

fn wrong(error: &dyn std::error::Error) -> WireError {
    WireError { document: DOCUMENT, expected: EXPECTED, problem: error.to_string() }
}

fn parse_time(text: &str) -> Result<IsoTime, WireError> {
    text.parse().map_err(|error: ParseIsoTimeError| wrong(&error))
}

impl FailoverRequest {
    /// Reads the znode; nothing, `null` and `{}` ask for nothing. Very old tools wrote `leader:member`.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let raw = match codec::read::<Option<Raw>>(DOCUMENT, EXPECTED, bytes) {
            Ok(raw) => raw,
            Err(error) => Some(legacy(bytes).ok_or(error)?),
        };
        raw.map_or_else(|| Ok(Self::default()), Self::try_from)
    }

    /// Writes the znode; `{}` when nothing is asked for.
    pub fn render(&self) -> Vec<u8> {
        codec::write(self)
    }

    /// Whether nothing is asked for.
    pub fn is_empty(&self) -> bool {
        self.leader.is_none() && self.member.is_none()
    }
}

impl TryFrom<Raw> for FailoverRequest {
    type Error = WireError;

    fn try_from(raw: Raw) -> Result<Self, WireError> {
        let name = |name: Option<String>| {
            let given = name.filter(|name| !name.is_empty());
            given.map(|name| NodeName::try_from(name).map_err(|error| wrong(&error))).transpose()
        };
        let scheduled_at = raw.scheduled_at.filter(|text| !text.is_empty());
        Ok(Self {
            leader: name(raw.leader)?,
            member: name(raw.member)?,
            scheduled_at: scheduled_at.map(|text| parse_time(&text)).transpose()?,
            force: raw.pgha_force,
        })
    }
}

impl From<FailoverRequest> for Raw {
    fn from(request: FailoverRequest) -> Self {
        Self {
            leader: request.leader.map(String::from),
            member: request.member.map(String::from),
            scheduled_at: request.scheduled_at.as_ref().map(IsoTime::to_string),
            pgha_force: request.force,
        }
    }
}

/// What a leader leaves in the place of a request that it has refused. To Patroni's tools this asks for nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// Why.
    #[serde(rename = "pgha_refused")]
    pub why: String,
    /// The time that the request was scheduled for: then nobody waits for the answer, and it is shown until the next request.
    #[serde(rename = "pgha_scheduled_at", default, skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<String>,
}

impl Refusal {
    /// Reads the znode; nothing where it is anything else.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// Writes the znode.
    pub fn render(&self) -> Vec<u8> {
        codec::write(self)
    }
}

fn legacy(bytes: &[u8]) -> Option<Raw> {
    let (leader, member) = std::str::from_utf8(bytes).ok()?.split_once(':')?;
    let part = |text: &str| {
        let text = text.trim();
        (text.is_empty() || NodeName::try_from(text).is_ok()).then(|| text.to_owned())
    };
    Some(Raw { leader: Some(part(leader)?), member: Some(part(member)?), scheduled_at: None, pgha_force: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_asked_for() {
        for nothing in ["", "null", "{}", r#"{"leader":"","member":null}"#, ":"] {
            let request = FailoverRequest::parse(nothing.as_bytes()).unwrap();
            assert!(request.is_empty(), "{nothing}");
            assert_eq!(request.render(), b"{}");
        }
    }

    #[test]
    fn a_refusal_asks_for_nothing() {
        let refusal = Refusal { why: "db2 is not streaming".to_owned(), scheduled_at: None };
        let text = refusal.render();
        assert_eq!(text, br#"{"pgha_refused":"db2 is not streaming"}"#);
        assert!(FailoverRequest::parse(&text).unwrap().is_empty());
        assert_eq!(Refusal::parse(&text), Some(refusal));
        assert_eq!(Refusal::parse(br#"{"leader":"a"}"#), None);
    }

    #[test]
    fn force_is_written_only_if_it_is_set() {
        for (text, force) in [(r#"{"leader":"a"}"#, false), (r#"{"leader":"a","pgha_force":true}"#, true)] {
            let request = FailoverRequest::parse(text.as_bytes()).unwrap();
            assert_eq!((request.force, request.render()), (force, text.as_bytes().to_vec()));
        }
    }

    #[test]
    fn the_old_form_is_read() {
        let request = FailoverRequest::parse(b"a: b").unwrap();
        assert_eq!(request.render(), br#"{"leader":"a","member":"b"}"#);
    }

    #[test]
    fn garbage_is_refused() {
        for garbage in ["x", "{", "[1]", "7", r#"{"leader":"a/b"}"#, r#"{"member":"a","scheduled_at":"soon"}"#] {
            assert!(FailoverRequest::parse(garbage.as_bytes()).is_err(), "{garbage}");
        }
    }
}
