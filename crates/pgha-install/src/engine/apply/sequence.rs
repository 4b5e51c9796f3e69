//! The order of a run: groups of hosts as [`crate::engine::rollout`] forms them, then the changes that need a primary.

use futures_util::future::{join_all, try_join_all};

use super::context::{Run, Work};
use super::external_source;
use super::migration::{forget_former_primary, start_former_primary, stop_and_replace};
use super::rolling_change::{HOST_PHASES, rolling_change};
use super::steps::{INTERRUPTED, apply_change, mark_restarts, write_manifest};
use crate::engine::behavior::{Comparison, Kind, Manager, Purpose, of_new_members};
use crate::engine::control::{change_settings, mark_pause, pause_failover, resume_failover, unmark_pause};
use crate::engine::databases::create_databases;
use crate::engine::gates::await_zookeeper;
use crate::engine::leave::{clean_leaving, stop_leaving};
use crate::engine::measurements::{Moment, NewConnections};
use crate::engine::outcome::Outcome;
use crate::engine::passwords::change_passwords;
use crate::engine::plan::HostPlan;
use crate::engine::pooler_lookup::prepare_pooler_lookup;
use crate::engine::reconfigure::reconfigure;
use crate::engine::rollout::{Rollout, awaits_admission};
use crate::engine::verify::verify;
use crate::host::ensemble::Progress;
use crate::host::facts::Facts;
use crate::host::manifest::PAUSED;
use crate::host::remote::Remote;
use crate::output::event::{Event, Failure};
use crate::roles::cluster_settings::strict;
use crate::roles::migration::FORMER_PRIMARY;
use crate::roles::{Blueprint, Phase, registry};

/// Applies the plan, and verifies the result.
pub(crate) async fn apply_and_verify(run: &Run<'_>) -> Result<(), Outcome> {
    if run.plan.stops_cluster {
        let primary = Box::pin(migrate(run)).await.inspect_err(|_| {
            run.remark("the migration is unfinished, and the cluster may be stopped: run again to continue".to_owned());
        })?;
        return Box::pin(complete(run, primary)).await;
    }
    relax_strict_mode(run).await.map_err(|failure| run.fail(failure))?;
    change_passwords(run).await?;
    Box::pin(prepare_pooler_lookup(run)).await.map_err(|failure| run.fail(failure))?;
    Box::pin(compare_new_members(run)).await?;
    stop_leaving(run).await?;
    if run.blueprint.cluster.hosts.is_empty() {
        return clean_leaving(run).await;
    }
    Box::pin(external_source::check(run)).await.map_err(|failure| run.fail(failure))?;
    let rollout = Rollout::of(run.plan, &run.blueprint.cluster, run.facts);
    if run.plan.pause {
        pause(run).await.map_err(|failure| run.fail(failure))?;
    }
    let rolled = roll_out(run, &rollout).await;
    if rolled.is_err() && run.plan.pause {
        let text = "the cluster is paused: automatic failover is off until a run completes or you run `pghactl resume`";
        run.reporter.report(&Event::Remark { text: text.to_owned() });
    }
    let mut primary = rolled?;
    if run.plan.pause || run.facts.values().any(|facts| facts.files.contains_key(PAUSED)) {
        run.judge(&join_all(run.members().map(unmark_pause)).await)?;
    }
    if run.plan.pause && run.members().any(|member| run.needs_restart(member)) {
        run.restart_pending(primary, &rollout.agents).await.map_err(|failure| run.fail(failure))?;
        // The restart included a switchover.
        primary = run.await_members().await?;
    }
    Box::pin(complete(run, primary)).await
}

/// Changes all hosts at once, while the cluster is stopped. Returns the primary.
async fn migrate<'a>(run: &Run<'a>) -> Result<&'a Remote<'a>, Outcome> {
    let all = run.work(&run.plan.hosts.iter().collect::<Vec<_>>());
    in_parallel(run, &all, &[Phase::Firewall]).await?;
    stop_and_replace(run, &all).await?;
    run.judge(&join_all(all.iter().copied().map(update_firewall)).await)?;
    in_parallel(run, &all, &[Phase::Ensemble]).await?;
    reconfigure(run, Progress::Complete).await.map_err(|failure| run.fail(failure))?;
    in_parallel(run, &all, &[Phase::Services, Phase::Agents]).await?;
    run.await_members().await
}

/// Turns strict mode off ahead of the other settings, so that commits do not wait for a standby that this run stops.
async fn relax_strict_mode(run: &Run<'_>) -> Result<(), Failure> {
    let changes = strict::relaxing(&run.plan.settings);
    let is_primary = |remote: &&Remote<'_>| run.facts.get(remote.host.name.as_str()).is_some_and(Facts::is_primary);
    match run.remotes.iter().find(is_primary) {
        Some(primary) if !changes.is_empty() => change_settings(primary, &changes).await,
        _ => Ok(()),
    }
}

/// Makes the changes that need a primary, and verifies the result.
pub(crate) async fn complete<'a>(run: &Run<'a>, primary: &'a Remote<'a>) -> Result<(), Outcome> {
    if run.facts.values().any(|facts| facts.files.contains_key(FORMER_PRIMARY)) {
        forget_former_primary(run).await.map_err(|failure| run.fail(failure))?;
    }
    if !run.plan.settings.is_empty() {
        run.stage("cluster settings");
        change_settings(primary, &run.plan.settings).await.map_err(|failure| run.fail(failure))?;
    }
    create_databases(run, primary).await?;
    let all: Vec<&HostPlan> = run.plan.hosts.iter().collect();
    apply_phase(run, Phase::Cluster, &run.work(&all)).await?;
    run.judge(&join_all(run.work(&all).into_iter().map(write_manifest)).await)?;
    clean_leaving(run).await?;
    verify(run, primary).await
}

/// Sets up all hosts, group by group, and resumes the cluster if the run has paused it. Returns the primary.
async fn roll_out<'a>(run: &Run<'a>, rollout: &Rollout<'a>) -> Result<&'a Remote<'a>, Outcome> {
    let rolling = run.work(&rollout.rolling);
    Box::pin(open_firewalls(run)).await?;
    Box::pin(carry_from_source(run)).await?;
    in_parallel(run, &run.work(&rollout.undisturbed), &HOST_PHASES).await?;
    // A new ZooKeeper server joins before any other restarts, because it may replace a lost one. A member that the
    // others do not admit yet stops before them.
    let joins = |(remote, plan): &Work<'a>| {
        let is_rejected = awaits_admission(&run.blueprint.cluster, remote.host, run.facts);
        !rolling.is_empty() && (is_rejected || plan.in_phase(Phase::Ensemble).next().is_some())
    };
    let (joining, new): (Vec<Work<'a>>, Vec<Work<'a>>) = run.work(&rollout.new).into_iter().partition(joins);
    let (join, rest) = HOST_PHASES.split_at(2);
    in_parallel(run, &joining, join).await?;
    reconfigure(run, Progress::Underway).await.map_err(|failure| run.fail(failure))?;
    for (index, work) in rolling.into_iter().enumerate() {
        let others = index > 0 || !rollout.undisturbed.is_empty() || !joining.is_empty();
        let changed = rolling_change(run, work, &rollout.agents).await.map_err(|failure| run.fail(failure));
        changed.map_err(|end| if others { Outcome::SomeFailed } else { end })?;
        // The ensemble may still need the next host's server for its quorum.
        reconfigure(run, Progress::Underway).await.map_err(|failure| run.fail(failure))?;
    }
    in_parallel(run, &new, &HOST_PHASES).await?;
    in_parallel(run, &joining, rest).await?;
    reconfigure(run, Progress::Complete).await.map_err(|failure| run.fail(failure))?;
    let primary = run.await_members().await?;
    if run.plan.pause {
        run.stage("resume automatic failover");
        resume_failover(primary).await.map_err(|failure| run.fail(failure))?;
    }
    Ok(primary)
}

/// Comes before any member stops or depends on a new one. After a refusal they are still new, so the next run compares again.
async fn compare_new_members(run: &Run<'_>) -> Result<(), Outcome> {
    let Some(comparison) = of_new_members(run.blueprint, run.remotes, run.facts) else { return Ok(()) };
    prepare_ahead(run, comparison.new.iter().map(|(remote, _)| remote.name()).collect()).await?;
    Box::pin(comparison.run(Purpose::Move, run.acceptance, run.reporter)).await.map_err(|failure| run.fail(failure))
}

/// The first members of an adoption may need files of the source to start.
async fn carry_from_source(run: &Run<'_>) -> Result<(), Outcome> {
    let Some(old) = run.source.filter(|_| !run.facts.values().any(registry::runs_agent)) else { return Ok(()) };
    prepare_ahead(run, run.remotes.iter().map(Remote::name).collect()).await?;
    let Blueprint { cluster, secrets, .. } = run.blueprint;
    let new = run.members().map(|remote| (remote, Manager::Pgha { cluster, secrets })).collect();
    Box::pin(Comparison { kind: Kind::Adoption, cluster, old, new }.carry_files(run.reporter)).await;
    Ok(())
}

/// Gives these hosts their packages and files, which the rollout then skips.
async fn prepare_ahead(run: &Run<'_>, names: Vec<String>) -> Result<(), Outcome> {
    let work = run.work(&run.plan.hosts.iter().filter(|plan| names.contains(&plan.host)).collect::<Vec<_>>());
    run.judge(&join_all(work.iter().map(|work| mark_restarts(*work, &HOST_PHASES))).await)?;
    apply_phase(run, Phase::Prepare, &work).await?;
    run.prepared.get_or_init(|| names);
    Ok(())
}

/// Opens the ports of all hosts before anything else, because new and moved ZooKeeper servers must reach them for a quorum.
/// Only then can a new host's connections to them be probed.
pub(crate) async fn open_firewalls(run: &Run<'_>) -> Result<(), Outcome> {
    let Run { blueprint, remotes, facts, plan, .. } = *run;
    let all = run.work(&plan.hosts.iter().collect::<Vec<_>>());
    in_parallel(run, &all, &[Phase::Firewall]).await?;
    run.judge(&join_all(all.iter().copied().map(update_firewall)).await)?;
    let connections = NewConnections { cluster: &blueprint.cluster, remotes, facts, plans: &plan.hosts };
    let blocked = Box::pin(connections.probe(Moment::FirewallsOpened)).await;
    run.judge(&blocked.into_iter().map(Err).collect::<Vec<Result<(), Failure>>>())
}

/// Updates pgha's own firewall ahead of its phase.
async fn update_firewall((remote, plan): Work<'_>) -> Result<(), Failure> {
    for item in plan.firewall_update() {
        apply_change(remote, &item.change, |_| {}).await?;
    }
    Ok(())
}

/// Changes all hosts at once. No host starts a phase before all have finished the previous one.
pub(crate) async fn in_parallel<'a>(run: &Run<'a>, hosts: &[Work<'a>], phases: &[Phase]) -> Result<(), Outcome> {
    run.judge(&join_all(hosts.iter().map(|work| mark_restarts(*work, phases))).await)?;
    for phase in phases {
        apply_phase(run, *phase, hosts).await?;
    }
    Ok(())
}

async fn apply_phase<'a>(run: &Run<'a>, phase: Phase, hosts: &[Work<'a>]) -> Result<(), Outcome> {
    let with_work = hosts.iter().copied().filter(|(_, plan)| !run.due(plan, phase).is_empty());
    let mut others: Vec<Work<'a>> = with_work.collect();
    if others.is_empty() {
        return Ok(());
    }
    run.stage(phase.title());
    let no_agent_runs = run.plan.stops_cluster || !run.facts.values().any(registry::runs_agent);
    if phase == Phase::Agents
        && !Box::pin(start_former_primary(run, &mut others)).await.map_err(|failure| run.fail(failure))?
        && no_agent_runs
    {
        // The first database host starts alone, so that it is the one that initializes a new cluster.
        let (remote, plan) = others.remove(0);
        run.judge(&[run.host(phase, remote, plan).await])?;
    }
    // Newer versions of pgBackRest lock the members while they create a stanza.
    let creates_stanza = |(_, plan): &mut Work<'a>| plan.in_phase(phase).any(|item| item.id == "command stanza");
    for (remote, plan) in others.extract_if(.., creates_stanza).collect::<Vec<_>>() {
        run.judge(&[run.host(phase, remote, plan).await])?;
    }
    run.judge(&join_all(others.iter().map(|(remote, plan)| run.host(phase, remote, plan))).await)?;
    if phase == Phase::Ensemble {
        run.reporter.report(&Event::Waiting { what: "ZooKeeper quorum".to_owned() });
        let changed = hosts.iter().filter(|(_, plan)| plan.in_phase(phase).next().is_some());
        run.judge(&join_all(changed.map(|(remote, _)| await_zookeeper(remote))).await)?;
    }
    Ok(())
}

/// Suspends automatic failover. Every member records that first, because the next run may reach only some of them.
async fn pause(run: &Run<'_>) -> Result<(), Failure> {
    if run.interrupt.is_requested() {
        return Err(Failure { host: None, step: "pause".to_owned(), cause: INTERRUPTED.to_owned(), hint: None });
    }
    run.stage("pause");
    let members: Vec<&Remote<'_>> = run.members().filter(|member| run.runs_member(member.host.name.as_str())).collect();
    try_join_all(members.iter().map(|member| mark_pause(member))).await?;
    match members.first() {
        Some(member) => pause_failover(member).await,
        None => Ok(()),
    }
}
