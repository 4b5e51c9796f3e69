//! The cluster settings as typed values, with their defaults.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::permanent_slot::PermanentSlot;
use crate::types::name::SlotName;
use crate::types::time::Millis;
use crate::wire::codec::truth;

/// Under this, each key is a setting of `postgresql.conf`.
pub(super) const PARAMETERS: &str = "postgresql.parameters.";

pub(super) const SYNCHRONOUS_MODE: &str = "synchronous_mode";

/// Who turned strict mode on: the installer by default (`true`), or an operator (`false`). Only the installer reads it.
pub const STRICT_BY_DEFAULT: &str = "strict_by_default";

/// Whether commits wait for standbys, and which.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, schemars::JsonSchema)]
#[schemars(with = "serde_json::Value")]
pub enum SynchronousMode {
    /// They do not wait.
    #[default]
    Off,
    /// They wait for named standbys.
    On,
    /// They wait for any so many of them.
    Quorum,
}

impl Serialize for SynchronousMode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Off => serializer.serialize_bool(false),
            Self::On => serializer.serialize_bool(true),
            Self::Quorum => serializer.serialize_str("quorum"),
        }
    }
}

impl<'de> Deserialize<'de> for SynchronousMode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let wrong = || serde::de::Error::custom(format_args!("expected true, false or \"quorum\", not {value}"));
        synchronous_mode(&value).ok_or_else(wrong)
    }
}

/// What pgha reads in the cluster's settings. A field is the default where the document is silent or wrong; but a wrong
/// `synchronous_mode` is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSettings {
    /// A standby further behind (bytes) does not take over.
    pub maximum_lag_on_failover: u64,
    /// A standby further behind (bytes) is not waited for; `None`: however far.
    pub maximum_lag_on_syncnode: Option<u64>,
    /// Whether commits wait for standbys.
    pub synchronous_mode: SynchronousMode,
    /// They wait even when no standby is there.
    pub synchronous_mode_strict: bool,
    /// For how many standbys.
    pub synchronous_node_count: usize,
    /// Nobody is promoted, started or stopped.
    pub pause: bool,
    /// How long a crashed primary may take to come back before another one takes over.
    pub primary_start_timeout: Millis,
    /// How long a primary that shall stop may take before it is killed; only where commits wait. `None`: as long as it takes.
    pub primary_stop_timeout: Option<Millis>,
    /// A primary that has lost `ZooKeeper` goes on while all members answer it.
    pub failsafe_mode: bool,
    /// Synchronous standbys take over from a lost primary before its lease is over.
    pub early_failover: bool,
    /// How long after a renewal of a leader's lease another one is missing. `None`: as its renewals have shown.
    pub leader_patience: Option<Millis>,
    /// The primary moves `ZooKeeper`'s leader to another host.
    pub separate_zookeeper_leader: bool,
    /// Standbys keep the primary's hot blocks in their page cache.
    pub prewarm: bool,
    /// How long the slot of an absent member is kept.
    pub member_slots_ttl: Millis,
    /// What a copy of a member may take of its source at most (kB/s).
    pub copy_rate: Option<u32>,
    /// Slots that are there whoever leads.
    pub slots: BTreeMap<SlotName, PermanentSlot>,
    /// `postgresql.conf` settings of every member.
    pub parameters: BTreeMap<String, String>,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self::UNWRITTEN
    }
}

impl ClusterSettings {
    /// What holds before anybody has written any.
    pub const UNWRITTEN: Self = Self {
        maximum_lag_on_failover: 1 << 20,
        maximum_lag_on_syncnode: None,
        synchronous_mode: SynchronousMode::Off,
        synchronous_mode_strict: false,
        synchronous_node_count: 1,
        pause: false,
        primary_start_timeout: Millis::from_secs(300),
        primary_stop_timeout: None,
        failsafe_mode: false,
        early_failover: true,
        leader_patience: None,
        separate_zookeeper_leader: true,
        prewarm: true,
        member_slots_ttl: Millis::from_secs(1800),
        copy_rate: None,
        slots: BTreeMap::new(),
        parameters: BTreeMap::new(),
    };

    /// Commits wait for standbys.
    pub fn is_synchronous(&self) -> bool {
        self.synchronous_mode != SynchronousMode::Off
    }

    /// Commits wait even if there is no standby.
    pub fn is_strict(&self) -> bool {
        self.is_synchronous() && self.synchronous_mode_strict
    }

    /// Slots for consumers of changes: they need `wal_level = logical`.
    pub fn logical_slots(&self) -> impl Iterator<Item = &SlotName> {
        self.slots.iter().filter(|(_, kind)| **kind != PermanentSlot::Physical).map(|(name, _)| name)
    }
}

pub(super) fn synchronous_mode(value: &Value) -> Option<SynchronousMode> {
    if value.as_str().is_some_and(|word| word.eq_ignore_ascii_case("quorum")) {
        return Some(SynchronousMode::Quorum);
    }
    truth(value).map(|on| if on { SynchronousMode::On } else { SynchronousMode::Off })
}
