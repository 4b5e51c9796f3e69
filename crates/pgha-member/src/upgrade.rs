//! The ZooKeeper transactions of a major upgrade. Each replaces `pgha/upgrade` only if it is unchanged.

use std::collections::BTreeSet;

use pgha_core::observation::Cluster;
use pgha_core::types::lsn::Timeline;
use pgha_core::types::name::NodeName;
use pgha_core::wire::{
    FormerRecords, History, Initialize, RestoreRecord, Status, SyncRecord, Timelines, UpgradePhase, UpgradePlan,
    UpgradeRecord, UpgradeRequest, Znode,
};

use crate::decode::Documents;
use crate::leadership;
use crate::transaction::{Step, Transaction};

/// The new record and its transaction for an operator's request, or why it is refused. A repeated request changes nothing.
pub fn request(request: UpgradeRequest, documents: &Documents) -> Result<(UpgradeRecord, Transaction), String> {
    use UpgradePhase::{Canceled, Finished, Released, Reverted, Reverting, Starting};
    let record = match (request, documents.upgrade.as_ref().map(|it| (it, it.phase))) {
        (UpgradeRequest::Begin(plan), Some((it, _))) if it.plan.to == plan.to => it.clone(),
        (UpgradeRequest::Begin(plan), None | Some((_, Finished | Canceled | Reverted))) => begin(plan, documents)?,
        (_, None) => return Err("there is no major upgrade".to_owned()),
        (UpgradeRequest::Cancel, Some((it, phase))) if phase.is_cancelable() => {
            it.in_phase(Canceled).because("an operator has canceled it")
        }
        (UpgradeRequest::Cancel, Some((it, phase))) if it.revert => UpgradeRecord { why: None, ..it.in_phase(phase) },
        (UpgradeRequest::Revert, Some((it, Starting | Released))) => {
            let reserve = it.plan.reserve.as_ref().ok_or("the upgrade has no reserve standby")?;
            if !documents.members.contains_key(reserve) {
                return Err(format!("the reserve standby {reserve} is absent; start its agent"));
            }
            UpgradeRecord { revert: true, ..it.clone() }.because("an operator has requested the revert")
        }
        (UpgradeRequest::Finish, Some((it, Released | Finished))) => it.in_phase(Finished),
        (UpgradeRequest::Cancel, Some((it, Canceled))) | (UpgradeRequest::Revert, Some((it, Reverting | Reverted))) => {
            it.clone()
        }
        (_, Some((it, phase))) => return Err(format!("the upgrade to PostgreSQL {} is {phase}", it.plan.to.version)),
    };
    let transaction = Transaction::of([put(&record, documents)]);
    Ok((record, transaction))
}

fn begin(plan: UpgradePlan, documents: &Documents) -> Result<UpgradeRecord, String> {
    let named = || plan.standbys.iter().chain(&plan.reserve).chain([&plan.primary]);
    if let Some(absent) = named().find(|name| !documents.members.contains_key(*name)) {
        return Err(format!("the member {absent} is absent"));
    }
    let obstacles = [
        (named().collect::<BTreeSet<_>>().len() != named().count(), "the plan names a member twice"),
        (plan.to.version <= plan.from.version, "the new version must be higher than the old one"),
        (plan.to.system_id == plan.from.system_id, "the new cluster needs a system identifier of its own"),
        (documents.system_id != Some(plan.from.system_id), "the cluster has another system identifier"),
        (documents.leader.as_ref() != Some(&plan.primary), "the plan's primary is not the leader"),
        (documents.config.as_ref().is_none_or(|it| it.settings().pause), "the cluster is paused"),
        (documents.restore.as_ref().is_some_and(|it| !it.phase.is_over()), "a restore is in progress"),
        (documents.site.as_ref().is_some_and(|it| it.paired || it.mode.is_standby()), "the cluster has another site"),
    ];
    match obstacles.into_iter().find(|(applies, _)| *applies) {
        Some((_, why)) => Err(why.to_owned()),
        None => Ok(UpgradeRecord::requested(plan)),
    }
}

pub(crate) fn put(record: &UpgradeRecord, documents: &Documents) -> Step {
    Step::put(Znode::Upgrade, record.render(), documents.upgrade.version)
}

/// The release changes the epoch's version, so no member that has read the old identity can get a lease.
pub(crate) fn commit(me: &NodeName, version: i32, cluster: &Cluster, documents: &Documents) -> Option<Transaction> {
    let former = Some(FormerRecords {
        history: History::clone(&documents.history),
        timelines: Option::clone(&documents.timelines),
        restore: Option::clone(&documents.restore),
    });
    let record = UpgradeRecord { former, ..documents.upgrade.as_ref()?.in_phase(UpgradePhase::Starting) };
    let first = Timelines { newest: Timeline(1), guessed: false, reserved: Some(Timeline(1)), begun_by: [].into() };
    let fresh = FormerRecords { history: History::default(), timelines: Some(first), restore: None };
    let mut transaction = leadership::release(me, version, cluster.epoch.epoch);
    transaction.steps.extend(change_identity(me, &record, &fresh, cluster, documents)?);
    Some(transaction)
}

pub(crate) fn revert(me: &NodeName, version: i32, cluster: &Cluster, documents: &Documents) -> Option<Transaction> {
    let record = documents.upgrade.as_ref()?;
    let mut steps = vec![Step::Check { znode: Znode::Epoch, version }];
    steps.extend(change_identity(
        me,
        &record.in_phase(UpgradePhase::Reverted),
        record.former.as_ref()?,
        cluster,
        documents,
    )?);
    Some(Transaction::of(steps))
}

/// Everything that elections depend on changes at once, and only `me` is eligible afterwards.
fn change_identity(
    me: &NodeName,
    record: &UpgradeRecord,
    records: &FormerRecords,
    cluster: &Cluster,
    documents: &Documents,
) -> Option<Vec<Step>> {
    let status = Status {
        optime: record.checkpoint?.lsn,
        retain_slots: documents.status.retain_slots.clone(),
        // Logical slots stay listed, so that a missing one is reported instead of being recreated at a later position.
        logical_slots: documents.status.logical_slots.clone(),
        undeclared_slots: documents.status.undeclared_slots.clone(),
        ..Status::default()
    };
    let overwrite = |znode, data: Vec<u8>, exists: bool| {
        if exists { Step::Set { znode, data: data.into(), version: None } } else { Step::create(znode, data) }
    };
    let replace = |znode, data: Option<Vec<u8>>, seen: Option<i32>| match data {
        Some(data) => Some(Step::put(znode, data, seen)),
        None => seen.map(|_| Step::Delete { znode }),
    };
    let identity = Initialize::Done(record.current().system_id).render();
    let mut steps = vec![
        put(record, documents),
        overwrite(Znode::Initialize, identity, cluster.initialize != Initialize::Absent),
        overwrite(Znode::Status, status.render(), documents.status.version.is_some()),
        Step::put(Znode::History, records.history.render(), documents.history.version),
    ];
    steps.extend(replace(
        Znode::Timelines,
        records.timelines.as_ref().map(Timelines::render),
        documents.timelines.version,
    ));
    let restore = records.restore.as_ref().map(RestoreRecord::render);
    steps.extend(replace(Znode::Restore, restore, documents.restore.version));
    if cluster.settings().is_synchronous() {
        let sync = SyncRecord::claimed_by(me);
        steps.push(Step::put(Znode::Sync, sync.render(), documents.sync.version));
    }
    Some(steps)
}
