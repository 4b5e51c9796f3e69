//! The request bodies for switchover, restart, witness and failsafe calls.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::diagnostics::suggestion::nearest;
use crate::postgres::parameters::did_you_mean;
use crate::types::address::{Address, join_host_port};
use crate::types::lsn::Lsn;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::Millis;
use crate::wire::codec::{self, document};
use crate::wire::error::WireError;
use crate::wire::member::host_and_port;

/// `POST /switchover` and `POST /failover`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct SwitchoverBody {
    /// The leader that shall step down.
    #[serde(default, deserialize_with = "name", skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeName>,
    /// The member that shall lead.
    #[serde(default, alias = "member", deserialize_with = "name", skip_serializing_if = "Option::is_none")]
    pub candidate: Option<NodeName>,
    /// When, if not now; text, because a wrong time has an answer of its own (422).
    #[serde(default, deserialize_with = "some_text", skip_serializing_if = "Option::is_none")]
    pub scheduled_at: Option<String>,
    /// Proceed even if a transaction through the pooler outlasts the drain.
    #[serde(default, skip_serializing_if = "codec::is_false")]
    pub force: bool,
}

document!(SwitchoverBody, "the request body", "a JSON object with `leader`, `candidate` and `scheduled_at`");

/// `POST /restart`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RestartBody {
    /// Only if the member has this role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Only if Postgres is older than this.
    #[serde(default, deserialize_with = "some_text", skip_serializing_if = "Option::is_none")]
    pub postgres_version: Option<String>,
    /// How long Postgres may take.
    #[serde(
        default,
        serialize_with = "write_seconds",
        deserialize_with = "read_seconds",
        skip_serializing_if = "Option::is_none"
    )]
    pub timeout: Option<Millis>,
    /// Only if a changed setting waits for it.
    #[serde(default, deserialize_with = "truthy", skip_serializing_if = "codec::is_false")]
    pub restart_pending: bool,
    /// When, if not now.
    #[serde(default, deserialize_with = "some_text", skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Proceed even if a transaction through the pooler outlasts the drain.
    #[serde(default, skip_serializing_if = "codec::is_false")]
    pub force: bool,
}

impl RestartBody {
    /// Reads the body. A condition that is not known is an error: a restart without it would not be what was asked for.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        let (document, expected) = ("the request body", "a JSON object of conditions");
        let object: Map<String, Value> = codec::read(document, expected, bytes)?;
        if let Some(name) = object.keys().find(|name| !CONDITIONS.contains(&name.as_str())) {
            let meant = did_you_mean(nearest(name, CONDITIONS));
            let problem = format!("`{name}` is not a known condition{meant}");
            return Err(WireError { document, expected, problem });
        }
        serde_json::from_value(object.into()).map_err(|error| WireError {
            document,
            expected,
            problem: error.to_string(),
        })
    }

    /// Writes the body in Patroni's compact form.
    pub fn render(&self) -> Vec<u8> {
        codec::write(self)
    }
}

/// The names in [`RestartBody`].
const CONDITIONS: [&str; 6] = ["role", "postgres_version", "timeout", "restart_pending", "schedule", "force"];

/// `POST /witness`: a member that hears nothing of a leader asks whether another one does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct WitnessBody {
    /// The leader.
    pub member: NodeName,
}

document!(WitnessBody, "the request body", "a JSON object with `member`");

/// `POST /failsafe`: a primary that has lost `ZooKeeper` asks whether it may go on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct FailsafeBody {
    /// The primary.
    pub name: NodeName,
    /// Where its Postgres listens.
    pub conn_url: String,
    /// Where its agent listens.
    pub api_url: String,
    /// Its leadership; pgha's own, and without it nothing is promised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Epoch>,
    /// In place of `epoch` if its lease has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frozen_epoch: Option<Epoch>,
    /// Confirmed positions of slots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slots: Option<BTreeMap<String, Lsn>>,
}

impl FailsafeBody {
    /// The address in `conn_url`, if it is a valid one.
    pub fn postgres_address(&self) -> Option<Address> {
        let (host, port) = host_and_port(&self.conn_url, 5432)?;
        Address::try_from(join_host_port(&host, port)).ok()
    }
}

document!(FailsafeBody, "the request body", "a JSON object with `name`, `conn_url` and `api_url`");

#[expect(clippy::ref_option, reason = "the signature that serde calls")]
fn write_seconds<S: Serializer>(length: &Option<Millis>, serializer: S) -> Result<S::Ok, S::Error> {
    length.map(|length| length.0 / 1000).serialize(serializer)
}

/// A number of seconds, or text with a unit: patronictl passes on what was typed.
fn read_seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Millis>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    if value.is_null() {
        return Ok(None);
    }
    let length = codec::seconds(&value).filter(|length| length.0 > 0);
    length.map(Some).ok_or_else(|| {
        let expected = "expected more than 0 seconds, as in 30 or \"2min\"";
        serde::de::Error::custom(format_args!("`timeout` = {value} is invalid: {expected}"))
    })
}

/// Patroni only asks whether Python takes the value for true.
fn truthy<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Value::deserialize(deserializer).map(|value| codec::truthy(&value))
}

/// Text, or a number for it; nothing is none.
fn some_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    if !codec::truthy(&value) {
        return Ok(None);
    }
    let text = codec::scalar_text(&value).filter(|_| !value.is_boolean());
    text.map(Some).ok_or_else(|| serde::de::Error::custom(format_args!("expected a string, not {value}")))
}

/// A name; empty text is none, as patronictl sends it.
fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<NodeName>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.filter(|text| !text.is_empty());
    text.map(|text| NodeName::try_from(text).map_err(serde::de::Error::custom)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_names_of_the_candidate_are_read() {
        for body in [r#"{"leader":"a","candidate":"b"}"#, r#"{"leader":"a","member":"b","scheduled_at":null}"#] {
            let body = SwitchoverBody::parse(body.as_bytes()).unwrap();
            assert_eq!(body.render(), br#"{"leader":"a","candidate":"b"}"#);
        }
        let body = SwitchoverBody::parse(br#"{"leader":"a","candidate":""}"#).unwrap();
        assert_eq!(body.candidate, None);
        assert!(SwitchoverBody::parse(br#"{"leader":"a b"}"#).is_err());
    }

    #[test]
    fn an_empty_request_is_an_empty_object() {
        assert_eq!(RestartBody::default().render(), b"{}");
        assert_eq!(RestartBody::parse(b"{}"), Ok(RestartBody::default()));
    }

    #[test]
    fn a_timeout_is_seconds_or_has_a_unit() {
        for (text, length) in
            [("30", 30_000), ("\"30\"", 30_000), ("\"30s\"", 30_000), ("\"2min\"", 120_000), ("\" 0.5 min \"", 30_000)]
        {
            let body = RestartBody::parse(format!("{{\"timeout\":{text}}}").as_bytes()).unwrap();
            assert_eq!(body.timeout, Some(Millis(length)), "{text}");
        }
        assert_eq!(RestartBody::parse(br#"{"timeout":null}"#), Ok(RestartBody::default()));
        for bad in ["\"soon\"", "0", "-1", "true"] {
            assert!(RestartBody::parse(format!("{{\"timeout\":{bad}}}").as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_flag_is_whatever_is_not_nothing() {
        for (text, expected) in [
            ("true", true),
            ("\"True\"", true),
            ("\"on\"", true),
            ("\"pending\"", true),
            ("1", true),
            ("[0]", true),
            ("false", false),
            ("\"off\"", false),
            ("0", false),
            ("null", false),
            ("\"\"", false),
            ("{}", false),
        ] {
            let body = RestartBody::parse(format!("{{\"restart_pending\":{text}}}").as_bytes()).unwrap();
            assert_eq!(body.restart_pending, expected, "{text}");
        }
    }

    #[test]
    fn what_says_nothing_is_left_out() {
        let body = br#"{"schedule":"","postgres_version":15.4,"restart_pending":null,"timeout":null}"#;
        assert_eq!(RestartBody::parse(body).unwrap().render(), br#"{"postgres_version":"15.4"}"#);
        let body = SwitchoverBody::parse(br#"{"leader":"a","scheduled_at":""}"#).unwrap();
        assert_eq!(body.scheduled_at, None);
        assert!(RestartBody::parse(br#"{"schedule":true}"#).is_err());
    }

    #[test]
    fn only_a_boolean_forces() {
        assert!(RestartBody::parse(br#"{"force":true}"#).unwrap().force);
        assert!(SwitchoverBody::parse(br#"{"force":true}"#).unwrap().force);
        assert!(RestartBody::parse(br#"{"force":"no"}"#).is_err());
        assert!(SwitchoverBody::parse(br#"{"force":"no"}"#).is_err());
    }

    #[test]
    fn an_unknown_condition_is_refused() {
        let error = RestartBody::parse(br#"{"restart_pendin":true}"#).unwrap_err().to_string();
        assert!(error.contains("did you mean `restart_pending`?"), "{error}");
    }
}
