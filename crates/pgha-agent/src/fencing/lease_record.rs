//! The agent's record in the lease file: the lease for the guard, and what a restarted agent needs to continue.
//!
//! Both are in one file so that they are written atomically.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use pgha_core::decide::FailsafeMembers;
use pgha_core::lease::Lease;
use pgha_core::types::name::{NodeName, SlotName};
use pgha_core::types::time::Instant;
use pgha_host::lease_file::is_of_another_boot;
use pgha_host::postmaster::Postmaster;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;

/// A lease, and when to fence if it is not renewed. See [`pgha_host::lease_file`] for the names that must not change.
#[derive(Debug, Serialize)]
pub(crate) struct LeaseRecord {
    pub(crate) lease: Lease,
    pub(crate) fence_at: Instant,
    /// For the server library.
    pub(crate) read_until: Instant,
    /// The logical slots that the server library lets consumers use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) logical_slots: Option<BTreeSet<SlotName>>,
    pub(crate) kill_at: Instant,
    pub(crate) thaw: bool,
    pub(crate) postmaster: Option<Postmaster>,
    /// The members that must accept a failsafe request. An agent that restarts while ZooKeeper is unreachable cannot
    /// read them there.
    #[serde(skip_serializing_if = "FailsafeMembers::is_empty")]
    pub(crate) electorate: FailsafeMembers,
    /// The addresses of their agents.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) addresses: BTreeMap<NodeName, String>,
}

/// What an agent inherits from the previous one.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Inherited {
    pub(crate) lease: Option<Lease>,
    /// The PostgreSQL that ran under it.
    pub(crate) postmaster: Option<Postmaster>,
    pub(crate) electorate: FailsafeMembers,
    pub(crate) addresses: BTreeMap<NodeName, String>,
}

impl Inherited {
    /// Nothing of a lease that is of another boot. What another version has written otherwise than this one is left out: not
    /// to know the electorate only means that the lease is not prolonged by promises.
    pub(crate) fn parse(bytes: &[u8], now: Instant) -> io::Result<Self> {
        let record: Value = serde_json::from_slice(bytes)?;
        let lease = Lease::deserialize(record.get("lease").unwrap_or(&Value::Null))?;
        if is_of_another_boot(lease.sent, now) {
            return Ok(Self::default());
        }
        let (postmaster, electorate) = (part(&record, "postmaster"), part(&record, "electorate"));
        Ok(Self { lease: Some(lease), postmaster, electorate, addresses: part(&record, "addresses") })
    }

    /// Whether the PostgreSQL of the lease is dead, with all its processes, and no other works in the data directory. A lease that
    /// names no PostgreSQL may be that of a start that is under way.
    pub(crate) fn has_lost_postgres(&self, real_data_dir: &Path) -> bool {
        self.postmaster.is_some_and(|postmaster| !postmaster.is_alive())
            && Postmaster::working_in(real_data_dir).is_empty()
    }
}

fn part<T: DeserializeOwned + Default>(record: &Value, name: &str) -> T {
    let Some(value) = record.get(name) else { return T::default() };
    T::deserialize(value).unwrap_or_else(|error| {
        tracing::warn!(part = name, %error, "ignoring a part of the lease file that another agent version wrote");
        T::default()
    })
}

#[cfg(test)]
mod tests {
    use pgha_core::types::name::Epoch;
    use pgha_host::lease_file::GuardedLease;
    use pgha_preload::answer::{self, Uptime};

    use super::*;

    fn record() -> LeaseRecord {
        let name = NodeName::try_from("db2").unwrap();
        LeaseRecord {
            kill_at: Instant(70_000),
            thaw: false,
            lease: Lease { epoch: Epoch(7), sent: Instant(10), counted_from: Instant(9) },
            fence_at: Instant(20),
            read_until: Instant(15),
            logical_slots: None,
            postmaster: None,
            electorate: FailsafeMembers { on: true, recorded: [name.clone()].into(), ..FailsafeMembers::default() },
            addresses: [(name, "db2:8008".to_owned())].into(),
        }
    }

    #[test]
    fn the_guard_the_library_and_the_next_agent_read_what_the_agent_writes() {
        let written = record();
        let bytes = serde_json::to_vec(&written).unwrap();
        let guarded = GuardedLease::parse(&bytes).unwrap();
        assert_eq!((guarded.fence_at, guarded.sent, guarded.epoch), (Instant(20), Instant(10), Some(Epoch(7))));
        let preloaded = answer::Lease::parse(std::str::from_utf8(&bytes).unwrap());
        assert_eq!(preloaded, answer::Lease { read_until: Uptime(15), fence_at: Uptime(20) });
        let inherited = Inherited::parse(&bytes, Instant(11)).unwrap();
        assert_eq!(inherited.lease, Some(written.lease));
        assert_eq!((inherited.electorate, inherited.addresses), (written.electorate, written.addresses));
        assert_eq!(Inherited::parse(&bytes, Instant(9)).unwrap(), Inherited::default(), "it is of another boot");
    }

    #[test]
    fn postgres_is_lost_when_the_last_of_its_processes_is_dead() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = std::fs::canonicalize(dir.path()).unwrap();
        let program = data_dir.join("postgres");
        std::os::unix::fs::symlink("/bin/sleep", &program).unwrap();
        let begin = || std::process::Command::new(&program).arg("60").current_dir(&data_dir).spawn().unwrap();
        let end = |mut process: std::process::Child| process.kill().and_then(|()| process.wait()).unwrap();
        let left = |postmaster| {
            let bytes = serde_json::to_vec(&LeaseRecord { postmaster, ..record() }).unwrap();
            Inherited::parse(&bytes, Instant(11)).unwrap()
        };
        assert!(!left(None).has_lost_postgres(&data_dir), "a start may be under way");

        let postmaster = begin();
        let inherited = left(Postmaster::working_in(&data_dir).pop());
        assert!(!inherited.has_lost_postgres(Path::new("/elsewhere")), "its directory was renamed");
        let backend = begin();
        end(postmaster);
        assert!(!inherited.has_lost_postgres(&data_dir), "a backend can still commit");
        end(backend);
        assert!(inherited.has_lost_postgres(&data_dir));
    }

    #[test]
    fn a_lease_of_another_version_is_taken_over_without_what_is_not_understood() {
        let mut value = serde_json::to_value(record()).unwrap();
        value["lease"]["later"] = serde_json::json!({"unknown": []});
        value["electorate"]["everybody"] = serde_json::json!(["db2", "db3"]);
        value["addresses"] = serde_json::json!(17);
        let inherited = Inherited::parse(&serde_json::to_vec(&value).unwrap(), Instant(11)).unwrap();
        assert_eq!(inherited.lease, Some(record().lease));
        // A part of who might lead is worse than nothing.
        assert!(inherited.electorate.is_empty() && inherited.addresses.is_empty());
        assert!(Inherited::parse(b"{}", Instant(11)).is_err());
    }
}
