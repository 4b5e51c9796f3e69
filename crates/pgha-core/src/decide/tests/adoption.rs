//! Tests of the first start on adopted data, and of a promotion by a source's token.

use super::*;
use crate::observation::OtherSite;
use crate::wire::{Generation, Mode, Parity, SiteRecord, Token};

fn in_place(system_id: u64) -> Settings {
    let adoption =
        Adoption { in_place: true, system_id: Some(SystemId(system_id)), keeps_data: true, source_follows: false };
    Settings { adoption, ..settings() }
}

fn following() -> SiteRecord {
    SiteRecord::new(Mode::Standby, Generation(0), Parity::Even)
}

fn token(checkpoint: u64) -> Token {
    Token { timeline: Timeline(1), checkpoint: Lsn(checkpoint), reserved: Timeline(1) }
}

#[test]
fn only_the_adopted_primary_begins_the_cluster() {
    let why = |system_id, postgres| {
        let mut obs = observe(Cluster::default(), postgres);
        obs.data_dir_history = DataDirHistory::default();
        obs.data_dir_history.makes_cluster();
        decide(&in_place(system_id), &Memory::default(), &obs).reason
    };
    assert_eq!(why(7, stopped(ControlState::ShutDown)), Reason::TakingToBootstrap);
    for other in [Postgres::NoData, stopped(ControlState::ShutDownInRecovery), standby()] {
        assert_eq!(why(7, other), Reason::AwaitingAdoptedData);
    }
    assert_eq!(
        why(8, stopped(ControlState::ShutDown)),
        Reason::SystemIdMismatch { mine: SystemId(7), cluster: SystemId(8) }
    );
}

#[test]
fn a_token_promotes_only_at_the_end_of_a_stopped_source() {
    let why = |checkpoint, report: serde_json::Value| {
        let (mut all, mut postgres) = (cluster(Some("me")), standby());
        all.site = Document::new(Some(SiteRecord { awaited: Some(token(checkpoint)), ..following() }), 0);
        if let Postgres::Running(running) = &mut postgres
            && let Role::Standby(it) = &mut running.role
        {
            it.replayed = Lsn(1120);
        }
        let other_site =
            Some(OtherSite { checked: Some(NOW), report: serde_json::from_value(report).unwrap(), failure: None });
        decided(&Observation { other_site, lease: None, ..observe(all, postgres) }).reason
    };
    let down = || serde_json::json!({});
    assert_eq!(why(1000, down()), Reason::PromotingSite);
    assert_ne!(why(1120, down()), Reason::PromotingSite);
    assert_eq!(why(500, down()), Reason::RecordingSite);
    let primary = serde_json::json!({"address": "a:1", "timeline": 1, "history": [], "position": 1120});
    assert_ne!(why(1000, serde_json::json!({"system_id": SystemId(7), "primary": primary})), Reason::PromotingSite);
}

#[test]
fn a_promotion_and_its_withdrawal_exclude_each_other() {
    let (promotion, withdrawal) = (following().promotion(token(1)), following().withdrawal());
    let asked = following().apply(promotion, Epoch(1)).unwrap();
    assert_eq!(asked.apply(promotion, Epoch(1)).as_ref(), Ok(&asked));
    for record in [following(), asked] {
        let withdrawn = record.apply(withdrawal, Epoch(1)).unwrap();
        assert_eq!((withdrawn.mode, withdrawn.awaited), (Mode::Standby, None));
        assert!(withdrawn.apply(promotion, Epoch(1)).is_err());
        assert!(withdrawn.apply(withdrawn.promotion(token(2)), Epoch(1)).is_ok());
    }
    let later = |mode| following().changed(mode, promotion.generation);
    assert!(later(Mode::Primary).apply(withdrawal, Epoch(1)).is_err());
    assert!(later(Mode::Standby).apply(promotion, Epoch(1)).is_err(), "the source has taken over again");
}
