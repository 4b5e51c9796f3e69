//! Tests for a server whose existing sessions work while new clients cannot log in.

use super::*;
use crate::observation::{LoginCause, LoginFailure};

fn failing(cluster: Cluster, postgres: Postgres, cause: LoginCause, seconds: u64) -> Observation {
    let failure = LoginFailure { cause, why: "x".to_owned(), lasted: Millis::from_secs(seconds), worked: true };
    Observation { logins: Some(failure), ..observe(cluster, postgres) }
}

/// The logins of the standby fail, too.
fn without_candidate() -> Cluster {
    let mut all = cluster(Some("me"));
    all.members.get_mut(&name("peer")).unwrap().can_lead = false;
    all
}

/// The decision if the cluster has looked like this for a whole `ttl`.
fn steady(obs: &Observation) -> Decision {
    let first = decided(&Observation { now: NOW - settings().timing.ttl, ..obs.clone() });
    decide(&settings(), &first.memory, obs)
}

fn stops(obs: &Observation) -> bool {
    steady(obs).actions.iter().any(|action| matches!(action, Action::Fence | Action::Stop { .. }))
}

#[test]
fn a_primary_fails_over_once_a_local_fault_is_confirmed() {
    for (cause, seconds) in [(LoginCause::Runtime, 2), (LoginCause::Resources, 6), (LoginCause::Library, 6)] {
        for postgres in [primary(), refusing(true)] {
            assert!(!stops(&failing(cluster(Some("me")), postgres.clone(), cause, seconds - 1)));
            assert!(!stops(&failing(paused(Some("me")), postgres.clone(), cause, seconds)));
            let obs = failing(cluster(Some("me")), postgres, cause, seconds);
            let decision = steady(&obs);
            assert_eq!(
                (decision.reason.code(), &decision.actions[..]),
                ("failing_over_for_logins", &[Action::Fence][..])
            );
            assert_eq!(said(&obs)[0] == "failing_over_for_logins", cause.restart_helps(), "the candidate is new");
        }
    }
    let locked = failing(cluster(Some("me")), primary(), LoginCause::Other, 6);
    assert!(!stops(&locked));
    assert!(found(&Memory::default(), &locked).iter().any(|text| text.contains("test login")));
}

#[test]
fn without_a_healthy_standby_a_primary_restarts_only_if_that_helps() {
    let with = |cause| failing(without_candidate(), primary(), cause, 6);
    assert_eq!(said(&with(LoginCause::Runtime)), ["restarting_for_logins", "Stop"]);
    assert_eq!(said(&with(LoginCause::Suspended)), ["restarting_for_logins", "Fence"]);
    for cause in [LoginCause::Resources, LoginCause::Files, LoginCause::Library] {
        assert!(!stops(&with(cause)), "{cause:?}");
    }
}

#[test]
fn an_asynchronous_primary_hands_over_only_after_a_clean_stop() {
    let mut all = cluster(Some("me"));
    all.config = configured(ClusterSettings::default());
    assert_eq!(said(&failing(all.clone(), primary(), LoginCause::Runtime, 6))[0], "restarting_for_logins");
    let first = steady(&failing(all.clone(), primary(), LoginCause::Files, 6));
    assert_eq!(first.actions, [Action::Stop { checkpoint: false, drain: Drain::Skip }]);
    let then = |state| decide(&settings(), &first.memory, &observe(all.clone(), stopped(state))).reason.code();
    assert_eq!(then(ControlState::ShutDown), "handed_over");
    assert_eq!(then(ControlState::InProduction), "crashed_restarting");
}

#[test]
fn a_restart_is_repeated_only_if_it_helped() {
    let obs = failing(cluster(Some("peer")), standby(), LoginCause::Runtime, 2);
    let first = decided(&obs);
    assert_eq!(first.reason.code(), "restarting_for_logins");
    let down = observe(cluster(Some("peer")), stopped(ControlState::ShutDownInRecovery));
    let memory = decide(&settings(), &first.memory, &down).memory;
    assert_eq!(decide(&settings(), &memory, &obs).reason.code(), "restarting_for_logins");
    let in_vain = Observation { logins: obs.logins.clone().map(|it| LoginFailure { worked: false, ..it }), ..obs };
    assert_eq!(decide(&settings(), &memory, &in_vain).reason.code(), "following");
}

#[test]
fn a_standby_whose_logins_fail_is_the_last_resort() {
    let obs = failing(cluster(None), standby(), LoginCause::Library, 0);
    assert!(!can_lead(&settings(), &Memory::default(), &obs));
    let first = decided(&obs);
    assert_eq!(first.reason.code(), "logins_fail");
    let later = Observation { now: NOW + Millis::from_secs(18), ..obs };
    assert_eq!(decide(&settings(), &first.memory, &later).reason.code(), "taking_leadership");
}
