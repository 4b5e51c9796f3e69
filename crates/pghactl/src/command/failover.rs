//! `failover`: promotes a standby, whatever the state of the primary.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::{PghaStatus, SwitchoverBody, ViewRole};

use super::members::{leader_name, show_members};
use super::rejoining::warn_of_rejoins;
use super::switchover::{answer_or_outcome, finish, follower};
use super::unlogged::warn_of_unlogged;
use crate::agents::{Snapshot, agent_of, ask_any, ask_each, is_other_cluster};
use crate::cli::Failover;
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl failover`.
pub(super) async fn failover(settings: &Settings, arguments: &Failover) -> Result<(), Failure> {
    let credentials = settings.credentials()?;
    let before = Snapshot::take(settings).await?;
    before.warn()?;
    let candidate = follower(&before, &arguments.candidate)?;
    refuse_beside_a_primary(settings, &before, &arguments.candidate).await?;
    show_members(&before)?;
    warn_of_unlogged(settings, &before).await?;
    if before.view.leader().is_some() {
        warn_of_rejoins(&before)?;
    }
    let warning = match candidate.role {
        _ if before.view.is_standby_cluster() => "The site stays read-only; `pgha-install site promote` changes that. ",
        ViewRole::SyncStandby => "",
        ViewRole::QuorumStandby => {
            "It is one of a quorum: commits that only other standbys have received will be lost. "
        }
        _ => "It is not a synchronous standby: commits that it has not received will be lost. ",
    };
    let unheard = if before.unanswered.is_empty() || before.view.leader().is_some() || before.view.is_standby_cluster()
    {
        ""
    } else {
        "An unreachable member could be a primary in failsafe mode: make sure that those hosts are powered off. "
    };
    let question = format!(
        "Promote {} to {} of cluster {}? {warning}{unheard}Continue?",
        arguments.candidate,
        before.leader_title(),
        before.view.scope
    );
    screen::confirm(&question, arguments.yes)?;

    let body = SwitchoverBody { candidate: Some(arguments.candidate.clone()), ..SwitchoverBody::default() };
    let first = agent_of(settings, candidate).ok();
    let answer = ask_any(first, settings, &credentials, |agent| {
        let body = body.clone();
        async move { agent.failover(&body).await }
    });
    let former = leader_name(&before.view);
    let answer = answer_or_outcome(settings, former, Some(&arguments.candidate), answer).await?;
    finish(settings, former, answer).await
}

/// In failsafe mode a primary serves on without `ZooKeeper`. The candidate may be one that it does not count on, or the record of
/// whom it counts on may be lost: only agents know then, its own, and those that have promised it not to lead.
async fn refuse_beside_a_primary(settings: &Settings, before: &Snapshot, candidate: &NodeName) -> Result<(), Failure> {
    let answers = ask_each(&settings.agents, |agent| async move { tokio::try_join!(agent.cluster(), agent.pgha()) });
    let answered = answers.await.into_iter().filter_map(|(_, answer)| answer.ok());
    let ours = answered.filter(|(view, _)| !is_other_cluster(settings, view)).map(|(_, status)| status);
    let ours: Vec<PghaStatus> = ours.collect();
    let is_led = before.view.leader().is_some();
    let failsafe = Reason::Failsafe.code();
    let serves = |it: &&PghaStatus| {
        let may_resume = [Reason::Frozen.code(), Reason::Thawing.code()].contains(&it.code.as_str());
        may_resume || it.lease_ms.is_some_and(|left| left > 0) && (!is_led || it.code == failsafe)
    };
    // A primary that answers speaks for itself: a promise may be left over.
    let is_silent = |name: &&NodeName| ours.iter().all(|status| status.name != **name);
    let promised = || ours.iter().filter_map(|status| Some(&status.promised.as_ref()?.0)).find(is_silent);
    let primary = ours.iter().find(serves).map(|status| &status.name).or_else(promised);
    match primary.filter(|primary| *primary != candidate) {
        None => Ok(()),
        Some(primary) => Err(Failure::Refused(format!(
            "{primary} is still the primary without ZooKeeper, and takes the leader lock again when it reconnects. To \
             promote another member, run `systemctl stop pgha-agent` on {primary}, wait a few seconds and try again"
        ))),
    }
}
