//! Cases of a major upgrade that the simulator rarely reaches, or cannot judge.

use super::*;
use crate::observation::{LocalUpgrade, UpgradeStage, WarmUp};
use crate::postgres::version::PgVersion;
use crate::wire::{FinalCheckpoint, Identity, UpgradePhase, UpgradePlan, UpgradeRecord};

/// The data of the fixtures has the old version, or with `is_new` the new one.
pub(super) fn record(primary: NodeName, phase: UpgradePhase, is_new: bool) -> UpgradeRecord {
    let (from, to) = if is_new { (8, 7) } else { (7, 8) };
    let plan = UpgradePlan {
        from: Identity { version: PgVersion::V15, system_id: SystemId(from) },
        to: Identity { version: PgVersion::V17, system_id: SystemId(to) },
        standbys: [name("me"), name("peer")].into_iter().filter(|it| *it != primary).collect(),
        primary,
        reserve: None,
        time_limit: Millis::from_secs(60),
        force: false,
    };
    let checkpoint = Some(FinalCheckpoint { timeline: Timeline(1), lsn: Lsn(900) });
    UpgradeRecord { epoch: Some(Epoch(3)), checkpoint, ..UpgradeRecord::requested(plan).in_phase(phase) }
}

pub(super) fn staged(record: &UpgradeRecord, stage: UpgradeStage) -> LocalUpgrade {
    LocalUpgrade { from: record.plan.from.system_id, to: record.plan.to.system_id, stage, warm_up: Some(WarmUp::Done) }
}

fn upgrading(record: &UpgradeRecord, stage: UpgradeStage, postgres: Postgres) -> Observation {
    let mut cluster = cluster(Some(record.plan.primary.as_str()));
    cluster.initialize = Initialize::Done(record.current().system_id);
    cluster.upgrade = Document::new(Some(record.clone()), 1);
    Observation { upgrade: Some(staged(record, stage)), ..observe(cluster, postgres) }
}

fn edited(mut obs: Observation, edit: impl FnOnce(&mut Cluster)) -> Observation {
    let Dcs::Seen(cluster) = &mut obs.dcs else { panic!("ZooKeeper answers") };
    edit(Arc::make_mut(cluster));
    obs
}

#[test]
fn the_primary_stops_only_if_it_and_the_reserve_standby_could_lead() {
    let stops = |settings: &Settings, obs: &Observation| {
        decide(settings, &Memory::default(), obs).actions.contains(&Action::StopForUpgrade { drain: Drain::Skip })
    };
    let mut record = record(name("me"), UpgradePhase::Requested, false);
    record.plan.reserve = record.plan.standbys.pop_first();
    let with_reserve = |can_lead| {
        edited(upgrading(&record, UpgradeStage::Staged, primary()), |cluster| {
            cluster.members.get_mut(&name("peer")).unwrap().can_lead = can_lead;
        })
    };
    assert!(stops(&settings(), &with_reserve(true)));
    assert!(!stops(&settings(), &with_reserve(false)));
    assert!(!stops(&Settings { nofailover: true, ..settings() }, &with_reserve(true)));
}

#[test]
fn a_standby_that_was_not_ready_at_the_commit_discards_its_links() {
    let mut record = record(name("peer"), UpgradePhase::Starting, false);
    let actions = |record: &UpgradeRecord| {
        decided(&upgrading(record, UpgradeStage::Converted, Postgres::Unusable("x".into()))).actions
    };
    assert_eq!(actions(&record), [Action::UndoConversion]);
    record.ready.insert(name("me"));
    assert_eq!(actions(&record), [Action::SwitchVersion]);
}

#[test]
fn a_member_that_missed_the_staging_is_no_candidate_afterwards() {
    for (phase, is_candidate) in [(UpgradePhase::Finished, false), (UpgradePhase::Reverted, true)] {
        let obs = upgrading(&record(name("peer"), phase, false), UpgradeStage::Staged, standby());
        assert_eq!(can_lead(&settings(), &Memory::default(), &Observation { upgrade: None, ..obs }), is_candidate);
    }
}

#[test]
fn a_failure_to_admit_clients_does_not_block_the_other_rules() {
    let obs = upgrading(&record(name("me"), UpgradePhase::Released, true), UpgradeStage::Closed, primary());
    let first = decided(&obs);
    let second = decide(&settings(), &first.memory, &obs);
    let third = decide(&settings(), &second.memory, &obs);
    assert_eq!(
        [first.reason, second.reason, third.reason],
        [Reason::AdmittingClients, Reason::Leading, Reason::AdmittingClients]
    );
}

#[test]
fn without_the_record_only_an_operator_discards_the_new_version() {
    let record = record(name("peer"), UpgradePhase::Reverted, true);
    let obs = upgrading(&record, UpgradeStage::Open, stopped(ControlState::ShutDown));
    assert_eq!(decided(&obs).actions, [Action::AbandonVersion]);
    let lost = edited(obs, |cluster| cluster.upgrade = Document::default());
    assert_eq!(said(&lost), ["other_version"]);
    assert_eq!(
        decided(&Observation { request: Some(Request::Reinitialize), ..lost }).actions,
        [Action::AbandonVersion]
    );
}
