//! A model of the cluster's znodes, to which the agents' real transactions are applied.

use std::cell::OnceCell;
use std::sync::Arc;

use pgha_core::lease::renewal::Renewal;
use pgha_core::observation::{Cluster, Leader};
use pgha_core::types::name::NodeName;
use pgha_core::wire::Znode;
use pgha_member::decode::{Decoder, Documents, OwnMember};
use pgha_member::snapshot::{Snapshot, Stored};
use pgha_member::transaction::{Step, Transaction};

/// A session, by its number.
pub type SessionId = u32;

/// The znodes of one moment.
#[derive(Debug, Clone, Default)]
pub struct Znodes {
    /// Counts commits.
    pub zxid: u64,
    /// Which host leads the cluster, and the session that owns `leader`.
    pub leader: Option<(usize, SessionId)>,
    snapshot: Snapshot,
}

/// One committed state.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    znodes: Znodes,
    /// What it says, to who owns nothing in it.
    pub cluster: Arc<Cluster>,
    /// The same, document by document.
    pub documents: Arc<Documents>,
    /// What it says to the agent that owns `leader`.
    led: OnceCell<Arc<Cluster>>,
}

impl std::ops::Deref for Tree {
    type Target = Znodes;

    fn deref(&self) -> &Znodes {
        &self.znodes
    }
}

/// As ZooKeeper shows who owns a znode: 0 is nobody.
fn owner(session: SessionId) -> i64 {
    i64::from(session) + 1
}

impl Znodes {
    /// Does a transaction of a host, whole or not at all; `None` where a step is refused.
    ///
    /// `unchecked` is for tests of the tests: versions of the epoch are not compared.
    pub fn after(&self, host: usize, session: SessionId, transaction: &Transaction, unchecked: bool) -> Option<Self> {
        let mut next = self.successor();
        let modified = i64::try_from(next.zxid).unwrap_or(i64::MAX);
        let znodes = &mut next.snapshot.znodes;
        for step in &transaction.steps {
            let is_version =
                |stored: &Stored, version: i32| stored.version == version || unchecked && *step.znode() == Znode::Epoch;
            match step {
                Step::Check { znode, version } => {
                    znodes.get(znode).filter(|stored| is_version(stored, *version))?;
                }
                Step::Create { znode, data, ephemeral } => {
                    let owner = if *ephemeral { owner(session) } else { 0 };
                    let made = Stored { data: data.clone(), version: 0, modified, owner };
                    znodes.insert(znode.clone(), made).is_none().then_some(())?;
                }
                Step::Set { znode, data, version } => {
                    let stored = znodes.get_mut(znode)?;
                    version.is_none_or(|version| is_version(stored, version)).then_some(())?;
                    *stored = Stored { data: data.clone(), version: stored.version + 1, modified, owner: stored.owner };
                }
                Step::Delete { znode } => drop(znodes.remove(znode)?),
            }
        }
        let leads = znodes.get(&Znode::Leader).map(|stored| stored.owner);
        if leads != self.leader.map(|(_, session)| owner(session)) {
            next.leader = leads.map(|_| (host, session));
        }
        Some(next)
    }

    /// Without what a session owned; `None` where it owned nothing.
    pub fn without(&self, session: SessionId) -> Option<Self> {
        let is_its = |stored: &Stored| stored.owner == owner(session);
        self.snapshot.znodes.values().any(is_its).then(|| {
            let mut next = self.successor();
            next.snapshot.znodes.retain(|_, stored| !is_its(stored));
            next.leader = next.leader.filter(|(_, owner)| *owner != session);
            next
        })
    }

    fn successor(&self) -> Self {
        Self { zxid: self.zxid + 1, ..self.clone() }
    }

    /// A znode, if it exists.
    pub fn get(&self, znode: &Znode) -> Option<&Stored> {
        self.snapshot.get(znode)
    }

    /// The znodes that exist.
    pub fn existing(&self) -> impl Iterator<Item = &Znode> {
        self.snapshot.znodes.keys()
    }

    /// The version of a znode, if it exists.
    pub fn version(&self, znode: &Znode) -> Option<i32> {
        self.get(znode).map(|stored| stored.version)
    }

    /// The newest renewal, as `status` shows it.
    pub fn renewal(&self) -> Option<Renewal> {
        self.get(&Znode::Status).map(|status| Renewal { version: status.version, zxid: status.modified })
    }

    /// The session that owns a member's znode, if there is one.
    pub fn owner(&self, member: &NodeName) -> Option<SessionId> {
        let owner = self.get(&Znode::Member(member.clone()))?.owner;
        SessionId::try_from(owner - 1).ok()
    }

    /// A member's znode, as its agent sees it through a session.
    pub fn own_member(&self, member: &NodeName, session: SessionId) -> Option<OwnMember> {
        let stored = self.get(&Znode::Member(member.clone()))?;
        Some(OwnMember { data: stored.data.clone(), is_my_session: stored.owner == owner(session) })
    }

    /// As a session reads it.
    pub fn seen_by(&self, session: SessionId) -> Snapshot {
        Snapshot { session: owner(session), ..self.snapshot.clone() }
    }

    /// Read as agents do.
    pub fn read(self, decoder: &mut Decoder) -> Tree {
        // No name is needed where nothing belongs to the session.
        let nobody = NodeName::try_from("nobody").ok();
        let said = nobody.map(|nobody| decoder.decode(&self.snapshot, &nobody));
        let (cluster, documents) = said.unwrap_or_default();
        Tree { znodes: self, cluster: Arc::new(cluster), documents: Arc::new(documents), led: OnceCell::new() }
    }
}

impl Tree {
    /// As a member sees it through `session`.
    pub fn view(&self, session: SessionId) -> Arc<Cluster> {
        let mine = self.leader.is_some_and(|(_, owner)| owner == session);
        let Some(leader) = self.cluster.leader.as_ref().filter(|_| mine) else { return self.cluster.clone() };
        let led = self.led.get_or_init(|| {
            let leader = Some(Leader { is_my_session: true, ..leader.clone() });
            Arc::new(Cluster { leader, ..Cluster::clone(&self.cluster) })
        });
        led.clone()
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::types::name::Epoch;
    use pgha_member::leadership;

    use super::*;

    #[test]
    fn a_late_release_of_a_former_leader_fails() {
        let [a, b] = ["a", "b"].map(|name| NodeName::try_from(name).expect("a name"));
        let take = |name, version, epoch| leadership::take(name, version, Epoch(epoch), false, None, None);
        let first = Znodes::default().after(0, 1, &take(&a, None, 1), false).expect("vacant");
        assert_eq!(first.leader, Some((0, 1)));
        assert!(first.after(1, 2, &take(&b, Some(0), 2), false).is_none(), "two leaders");
        let vacant = first.without(1).expect("it owned the leadership");
        let second = vacant.after(1, 2, &take(&b, Some(0), 2), false).expect("vacant");
        let release = leadership::release(&a, 0, Epoch(1));
        assert!(second.after(0, 1, &release, false).is_none());
        assert!(second.after(0, 1, &release, true).is_some());
    }
}
