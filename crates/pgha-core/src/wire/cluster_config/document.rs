//! The JSON document in the `config` znode: parsing, patching and serializing.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::reader;
use super::refused::Refused;
use super::settings::{ClusterSettings, PARAMETERS, STRICT_BY_DEFAULT};
use crate::postgres::parameters::secret::{HIDDEN, may_be_secret};
use crate::types::time::Millis;
use crate::wire::codec;
use crate::wire::error::WireError;
use crate::wire::merge::merge_patch;

/// The cluster settings: the stored JSON object, and the values that pgha reads from it.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterConfig {
    raw: Map<String, Value>,
    settings: ClusterSettings,
    refused: Vec<Refused>,
    unused: Vec<String>,
}

impl ClusterConfig {
    /// Parses the znode. Only a document that is not a JSON object is an error; see [`Self::refused`] for invalid
    /// settings.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        codec::read("znode `config`", "a JSON object of settings", bytes).map(Self::new)
    }

    /// Settings from a JSON object.
    pub fn new(raw: Map<String, Value>) -> Self {
        let (settings, reader::Notes { refused, unused }) = reader::read(&raw);
        Self { raw, settings, refused, unused }
    }

    /// Serializes the znode, with every key that was read, known or not.
    pub fn render(&self) -> Vec<u8> {
        codec::write(&self.raw)
    }

    /// The stored JSON object.
    pub fn raw(&self) -> &Map<String, Value> {
        &self.raw
    }

    /// The same without what may be secret: the values of such parameters, and of the settings that pgha cannot interpret.
    pub fn without_secrets(&self) -> Map<String, Value> {
        self.hide_within("", &self.raw)
    }

    fn hide_within(&self, prefix: &str, object: &Map<String, Value>) -> Map<String, Value> {
        let shown = |name: &str, value: &Value| -> Value {
            let key = format!("{prefix}{name}");
            let is_unread = self.unused.contains(&key) || self.refused.iter().any(|it| it.key == key);
            match value {
                _ if prefix == PARAMETERS && may_be_secret(name) => HIDDEN.into(),
                Value::String(_) | Value::Array(_) | Value::Object(_) if is_unread => HIDDEN.into(),
                Value::Object(inner) => self.hide_within(&format!("{key}."), inner).into(),
                value => value.clone(),
            }
        };
        object.iter().map(|(name, value)| (name.clone(), shown(name, value))).collect()
    }

    /// The parsed settings.
    pub fn settings(&self) -> &ClusterSettings {
        &self.settings
    }

    /// Invalid values, and keys that neither pgha nor Patroni knows. [`Refused::meanwhile`] tells what applies instead.
    pub fn refused(&self) -> &[Refused] {
        &self.refused
    }

    /// The dotted names of the settings that only Patroni uses.
    pub fn unused(&self) -> &[String] {
        &self.unused
    }

    /// The settings after a `PATCH`.
    #[must_use]
    pub fn patched(&self, patch: &Map<String, Value>) -> Self {
        let mut raw = self.raw.clone();
        if patch.contains_key("synchronous_mode_strict")
            && let Some(is_default) = raw.get_mut(STRICT_BY_DEFAULT)
        {
            // An operator's value, unless the patch says otherwise.
            *is_default = false.into();
        }
        merge_patch(&mut raw, patch);
        Self::new(raw)
    }

    /// These settings without `pause`.
    #[must_use]
    pub fn without_pause(&self) -> Self {
        self.patched(&Map::from_iter([("pause".to_owned(), Value::Null)]))
    }
}

/// A document with these settings, under Patroni's key names.
impl From<ClusterSettings> for ClusterConfig {
    fn from(settings: ClusterSettings) -> Self {
        let seconds = |length: Millis| Value::from(length.0 / 1000);
        let slots: Map<String, Value> =
            settings.slots.iter().map(|(name, kind)| (name.to_string(), kind.entry())).collect();
        let parameters = (!settings.parameters.is_empty()).then(|| json!(settings.parameters));
        let copying = settings.copy_rate.map(|rate| json!({"max-rate": rate}));
        let postgresql = [("parameters", parameters), ("basebackup", copying)];
        let postgresql: Map<String, Value> =
            postgresql.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        let written = [
            ("maximum_lag_on_failover", Some(settings.maximum_lag_on_failover.into())),
            ("maximum_lag_on_syncnode", settings.maximum_lag_on_syncnode.map(Value::from)),
            ("synchronous_mode", Some(json!(settings.synchronous_mode))),
            ("synchronous_mode_strict", Some(settings.synchronous_mode_strict.into())),
            ("synchronous_node_count", Some(settings.synchronous_node_count.into())),
            ("pause", Some(settings.pause.into())),
            ("primary_start_timeout", Some(seconds(settings.primary_start_timeout))),
            ("primary_stop_timeout", settings.primary_stop_timeout.map(seconds)),
            ("failsafe_mode", Some(settings.failsafe_mode.into())),
            ("early_failover", Some(settings.early_failover.into())),
            ("leader_patience", settings.leader_patience.map(|patience| patience.0.into())),
            ("separate_zookeeper_leader", Some(settings.separate_zookeeper_leader.into())),
            ("prewarm", (!settings.prewarm).then(|| false.into())),
            ("member_slots_ttl", Some(seconds(settings.member_slots_ttl))),
            ("slots", (!slots.is_empty()).then(|| slots.into())),
            ("postgresql", (!postgresql.is_empty()).then(|| postgresql.into())),
        ];
        let raw = written.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        Self { raw, settings, refused: Vec::new(), unused: Vec::new() }
    }
}

/// Serializes the stored JSON object.
impl Serialize for ClusterConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.raw.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ClusterConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Map::deserialize(deserializer).map(Self::new)
    }
}
