//! Section `[tags]`: what a member may become.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::diagnostics::suggestion::nearest;
use crate::types::name::NodeName;

/// Section `[tags]`: Patroni's names and meanings, and tags of one's own.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Tags {
    /// Never promoted.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nofailover: bool,
    /// Not offered to readers by the balancer.
    #[serde(default, skip_serializing_if = "is_false")]
    pub noloadbalance: bool,
    /// Preferred as the source of new members.
    #[serde(default, skip_serializing_if = "is_false")]
    pub clonefrom: bool,
    /// Does not stream: lives on the archive alone.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nostream: bool,
    /// The member to stream from in place of the leader, while it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicatefrom: Option<NodeName>,
    /// Never a synchronous standby.
    #[serde(default, skip_serializing_if = "is_false")]
    pub nosync: bool,
    /// Among equally advanced candidates the greater one is promoted; 0 is `nofailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_priority: Option<u32>,
    /// Of several standbys the greater one is synchronous; 0 is `nosync`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_priority: Option<u32>,
    /// Tags that mean nothing to pgha: health checks may ask for them (`?tag_region=eu`).
    #[serde(flatten)]
    pub own: Map<String, Value>,
}

impl Tags {
    /// The tags that mean something.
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

    /// The first tag of one's own that cannot be one, and why.
    pub fn mistake(&self) -> Option<(&str, String)> {
        let plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        self.own.iter().find_map(|(name, value)| {
            let why = match nearest(name, Self::KNOWN) {
                Some(known) => format!("unknown tag; did you mean `{known}`?"),
                None if name.is_empty() || !plain(name) => {
                    "a tag name may contain only letters, digits, `_` and `-`".to_owned()
                }
                None if value.is_string() || value.is_number() || value.is_boolean() => return None,
                None => "a custom tag must be a string, a number or a boolean".to_owned(),
            };
            Some((name.as_str(), why))
        })
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
fn is_false(value: &bool) -> bool {
    !value
}
