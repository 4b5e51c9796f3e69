//! Section `[tags]` of `agent.toml`: which roles a member may take, and with what priority.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::diagnostics::suggestion::nearest;
use crate::types::name::{NodeName, ZoneName};
use crate::wire::MemberTags;

/// Section `[tags]`: Patroni's tags, with the same meanings, and custom tags.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Tags {
    /// Never promoted.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nofailover: bool,
    /// The load balancer sends it no read-only sessions.
    #[serde(default, skip_serializing_if = "is_false")]
    pub noloadbalance: bool,
    /// Preferred as the source of new members.
    #[serde(default, skip_serializing_if = "is_false")]
    pub clonefrom: bool,
    /// Does not stream; replays WAL from the archive only.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nostream: bool,
    /// The member to stream from instead of the leader, while that member runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicatefrom: Option<NodeName>,
    /// Never a synchronous standby.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nosync: bool,
    /// Among equally advanced candidates the highest priority is promoted; 0 means `nofailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_priority: Option<u32>,
    /// The standby with the highest priority becomes synchronous; 0 means `nosync`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_priority: Option<u32>,
    /// Custom tags. pgha ignores them, but health checks can filter by them (`?tag_region=eu`).
    #[serde(flatten)]
    pub own: Map<String, Value>,
}

impl Tags {
    /// The tags that pgha interprets.
    const KNOWN: [&str; 8] = [
        "clonefrom",
        "failover_priority",
        "nofailover",
        "noloadbalance",
        "nostream",
        "nosync",
        "replicatefrom",
        "sync_priority",
    ];

    /// Adds the tag for the zone. It is not a field, because the inventory shares this type and has the zone as a key of the host.
    #[must_use]
    pub fn in_zone(mut self, zone: Option<&ZoneName>) -> Self {
        self.own.extend(zone.map(|zone| (MemberTags::ZONE.to_owned(), Value::from(zone.as_str()))));
        self
    }

    /// Adds the tag of a delayed standby, and those that it implies.
    #[must_use]
    pub fn delayed_by(mut self, delay: &str) -> Self {
        self.own.insert(MemberTags::DELAY.to_owned(), Value::from(delay));
        Self { nofailover: true, nosync: true, noloadbalance: true, ..self }
    }

    /// Whether these are the tags of a delayed standby.
    pub fn is_delayed(&self) -> bool {
        self.own.contains_key(MemberTags::DELAY)
    }

    /// The first invalid custom tag, and why it is invalid.
    pub fn mistake(&self) -> Option<(&str, String)> {
        let plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        self.own.iter().find_map(|(name, value)| {
            let why = match nearest(name, Self::KNOWN) {
                Some(known) => format!("unknown tag; did you mean `{known}`?"),
                None if name.is_empty() || !plain(name) => {
                    "a tag name may contain only letters, digits, `_` and `-`".to_owned()
                }
                None if name == MemberTags::ZONE => match value.as_str() {
                    Some(zone) => ZoneName::try_from(zone).err()?.to_string(),
                    None => "a zone name must be a string".to_owned(),
                },
                None if name == MemberTags::DELAY && !(self.nofailover && self.nosync && self.noloadbalance) => {
                    "a delayed standby also needs nofailover, nosync and noloadbalance".to_owned()
                }
                None if value.is_string() || value.is_number() || value.is_boolean() => return None,
                None => "a custom tag must be a string, a number or a boolean".to_owned(),
            };
            Some((name.as_str(), why))
        })
    }
}

impl From<&Tags> for MemberTags {
    fn from(tags: &Tags) -> Self {
        let set = [
            ("nofailover", tags.nofailover),
            ("noloadbalance", tags.noloadbalance),
            ("clonefrom", tags.clonefrom),
            ("nosync", tags.nosync),
            ("nostream", tags.nostream),
        ];
        let set = set.into_iter().filter(|(_, on)| *on).map(|(name, on)| (name.to_owned(), Value::Bool(on)));
        let priorities = [("failover_priority", tags.failover_priority), ("sync_priority", tags.sync_priority)];
        let priorities = priorities.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.into())));
        let relay = tags.replicatefrom.iter().map(|name| ("replicatefrom".to_owned(), name.as_str().into()));
        let own = tags.own.iter().map(|(name, value)| (name.clone(), value.clone()));
        Self(set.chain(priorities).chain(relay).chain(own).collect())
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
fn is_false(value: &bool) -> bool {
    !value
}
