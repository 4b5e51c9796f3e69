//! Inspects a member's ZooKeeper write, for the invariants and the trace.

use pgha_core::wire::Znode;
use pgha_core::{types::name::Epoch, wire::EpochRecord};
use pgha_member::transaction::{Step, Transaction};

/// The leadership that a member takes, from another or from nobody. One that is its own already it only puts a new session to.
pub(crate) fn taken(write: &Transaction) -> Option<Epoch> {
    write.steps.iter().find(|step| matches!(step, Step::Create { znode: Znode::Leader, .. }))?;
    let (Step::Create { data, .. } | Step::Set { data, .. }) = write.steps.first()? else { return None };
    let epoch = EpochRecord::parse(data).ok()?.epoch;
    let deletes = |step: &Step| matches!(step, Step::Delete { znode: Znode::Leader });
    let is_own = write.steps.iter().any(deletes) && !write.steps.iter().any(|step| *step.znode() == Znode::Status);
    (!is_own).then_some(epoch)
}

/// For the story.
pub(crate) fn told(write: &Transaction) -> String {
    let told = write.steps.iter().map(|step| match step {
        Step::Check { znode, version } => format!("if {znode} has version {version}"),
        Step::Create { znode, data, .. } | Step::Set { znode, data, .. } => {
            format!("{znode} {}", String::from_utf8_lossy(data))
        }
        Step::Delete { znode } => format!("no {znode}"),
    });
    told.collect::<Vec<_>>().join(", ")
}
