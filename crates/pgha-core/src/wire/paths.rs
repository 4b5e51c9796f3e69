//! The paths of a cluster's znodes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::name::{ClusterName, NodeName};

/// A znode of a cluster. Displayed as its path below the cluster's own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Znode {
    /// Ephemeral: the [leader's name](super::LeaderName).
    Leader,
    /// The [system identifier](super::Initialize).
    Initialize,
    /// The [cluster-wide settings](super::ClusterConfig).
    Config,
    /// The leader's [position](super::Status).
    Status,
    /// The [synchronous standbys](super::SyncRecord).
    Sync,
    /// The [failover asked for](super::FailoverRequest).
    Failover,
    /// The [members that must answer](super::FailsafeRecord) when `ZooKeeper` does not.
    Failsafe,
    /// The [timeline history](super::History).
    History,
    /// pgha's own: the [epoch](super::EpochRecord).
    Epoch,
    /// pgha's own: the [timelines](super::Timelines).
    Timelines,
    /// pgha's own: the [restore of the cluster](super::RestoreRecord).
    Restore,
    /// pgha's own: the [mode of the cluster](super::SiteRecord).
    Site,
    /// pgha's own: the [major upgrade](super::UpgradeRecord).
    Upgrade,
    /// Ephemeral: one [member](super::Member).
    Member(NodeName),
}

impl Znode {
    /// All but those of members.
    pub const SHARED: [Self; 13] = [
        Self::Leader,
        Self::Initialize,
        Self::Config,
        Self::Status,
        Self::Sync,
        Self::Failover,
        Self::Failsafe,
        Self::History,
        Self::Epoch,
        Self::Timelines,
        Self::Restore,
        Self::Site,
        Self::Upgrade,
    ];
}

impl fmt::Display for Znode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Initialize => "initialize",
            Self::Config => "config",
            Self::Status => "status",
            Self::Sync => "sync",
            Self::Failover => "failover",
            Self::Failsafe => "failsafe",
            Self::History => "history",
            Self::Epoch => "pgha/epoch",
            Self::Timelines => "pgha/timelines",
            Self::Restore => "pgha/restore",
            Self::Site => "pgha/site",
            Self::Upgrade => "pgha/upgrade",
            Self::Member(name) => return write!(f, "members/{name}"),
        })
    }
}

impl From<Znode> for String {
    fn from(znode: Znode) -> Self {
        znode.to_string()
    }
}

/// A path at which no cluster has a znode.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not one of pgha's znodes")]
pub struct NoZnode(String);

impl TryFrom<String> for Znode {
    type Error = NoZnode;

    fn try_from(path: String) -> Result<Self, NoZnode> {
        let member = path.strip_prefix("members/").and_then(|name| NodeName::try_from(name).ok()).map(Self::Member);
        let shared = || Self::SHARED.into_iter().find(|znode| znode.to_string() == path);
        member.or_else(shared).ok_or(NoZnode(path))
    }
}

/// The znode paths of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paths {
    base: String,
}

impl Paths {
    /// Paths under `/<namespace>/<cluster>`; superfluous slashes of the namespace are dropped.
    pub fn new(namespace: &str, cluster: &ClusterName) -> Self {
        let mut base = String::new();
        for part in namespace.split('/').chain([cluster.as_str()]) {
            if !part.is_empty() {
                base.push('/');
                base.push_str(part);
            }
        }
        Self { base }
    }

    /// The znode above all others of the cluster.
    pub fn root(&self) -> &str {
        &self.base
    }

    /// Where a znode lies.
    pub fn of(&self, znode: &Znode) -> String {
        format!("{}/{znode}", self.base)
    }

    /// The znode above the members.
    pub fn members(&self) -> String {
        format!("{}/members", self.base)
    }

    /// The znode above pgha's own.
    pub fn own(&self) -> String {
        format!("{}/pgha", self.base)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slashes_are_collapsed() {
        let cluster = ClusterName::try_from("demo").unwrap();
        for namespace in ["/service", "service", "/service/", "//service//"] {
            let paths = Paths::new(namespace, &cluster);
            assert_eq!(paths.of(&Znode::Leader), "/service/demo/leader", "{namespace}");
        }
        assert_eq!(Paths::new("/", &cluster).of(&Znode::Config), "/demo/config");
        assert_eq!(Paths::new("/a/b", &cluster).of(&Znode::Epoch), "/a/b/demo/pgha/epoch");
        let (paths, member) = (Paths::new("/service", &cluster), Znode::Member(NodeName::try_from("db1").unwrap()));
        assert_eq!(paths.of(&member), format!("{}/db1", paths.members()));
        for znode in Znode::SHARED.into_iter().chain([member]) {
            assert_eq!(Znode::try_from(znode.to_string()), Ok(znode));
        }
        assert!(Znode::try_from("members/../x".to_owned()).is_err());
    }
}
