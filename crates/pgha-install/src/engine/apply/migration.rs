//! The planned stop that migrates a cluster from a version before 1.0.
//!
//! No program is replaced before all agents are stopped and disabled, and no agent is enabled before all programs are replaced.
//! So old and new agents never meet, even after a reboot. An interrupted run repeats the stop until all hosts have their new
//! manifests; from then on it is an ordinary run on a stopped cluster.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};

use super::context::{Run, Work};
use super::health::HEALTH_AFTER;
use super::steps::write_manifest_early;
use crate::engine::gates::{await_primary, check_zookeeper_port};
use crate::engine::outcome::Outcome;
use crate::host::agent::{Agent, Reply};
use crate::host::operation::Operation;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::inventory::model::Host;
use crate::output::event::Failure;
use crate::resource::{Change, ChangeKind};
use crate::roles::Phase;
use crate::roles::migration::{ENSEMBLE_UNITS, MEMBER_UNITS};
use crate::ssh::Output;

/// Exists on the primary's host from before the stop until its new agent is started.
const FORMER_PRIMARY: &str = "/var/lib/pgha-install/former-primary";
const TIMEOUT: Duration = Duration::from_secs(30);
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Applies [`Phase::Prepare`] to all hosts, and leaves the members and ZooKeeper stopped.
pub(crate) async fn stop_and_replace(run: &Run<'_>, hosts: &[Work<'_>]) -> Result<(), Outcome> {
    let servers: Vec<&Host> = run.zookeepers().map(|server| server.host).collect();
    let running: Vec<_> = run.members().filter(|member| run.runs_member(&member.name())).collect();
    run.judge(&join_all(running.iter().map(|member| check_zookeeper_port(member, &servers))).await)?;
    run.stage("new packages and certificates");
    run.judge(&join_all(hosts.iter().map(|work| prepare(run, *work, true))).await)?;
    run.judge(&join_all(running.iter().map(|member| checkpoint(run, member))).await)?;
    Box::pin(stop_cluster(run)).await.map_err(|failure| run.fail(failure))?;
    run.stage(Phase::Prepare.title());
    run.judge(&join_all(hosts.iter().map(|work| prepare(run, *work, false))).await)?;
    run.judge(&join_all(hosts.iter().map(|work| write_manifest_early(*work))).await)
}

/// Applies either the changes that only add to a host, which its old programs ignore, or the others.
async fn prepare(run: &Run<'_>, (remote, plan): Work<'_>, additions: bool) -> Result<(), Failure> {
    for item in plan.in_phase(Phase::Prepare).filter(|it| (it.change.kind == ChangeKind::Create) == additions) {
        run.step(remote, &item.change).await?;
    }
    Ok(())
}

/// Shortens the shutdown, during which systemd would kill the agent after two minutes. PostgreSQL may be down already.
async fn checkpoint(run: &Run<'_>, member: &Remote<'_>) -> Result<(), Failure> {
    let (step, psql) = ("run a checkpoint", Psql::member(&run.blueprint.cluster).timeout(CHECKPOINT_TIMEOUT));
    run.timed_step(member, step, psql.output(member, step, "CHECKPOINT;")).await.map(drop)
}

/// The standbys stop first, so that none takes over. ZooKeeper stops last, so that the primary keeps its lease until it is down.
async fn stop_cluster(run: &Run<'_>) -> Result<(), Failure> {
    let members: Vec<&Remote<'_>> = run.members().collect();
    let leads = try_join_all(members.iter().map(|member| is_primary(member))).await?;
    let primary = members.iter().zip(leads).find(|(_, leads)| *leads).map(|(member, _)| *member);
    let is_standby = |remote: &&Remote<'_>| primary.is_none_or(|primary| primary.host.name != remote.host.name);
    let standbys: Vec<&Remote<'_>> = members.iter().copied().filter(is_standby).collect();
    if let Some(primary) = primary {
        let (step, remove) = ("record the primary", format!("rm -f {FORMER_PRIMARY}"));
        try_join_all(standbys.iter().map(|standby| standby.run_checked(step, &remove))).await?;
        primary.run_checked(step, &format!("touch {FORMER_PRIMARY} && sync {FORMER_PRIMARY}")).await?;
    }
    stop(run, "stop the standbys", standbys, &MEMBER_UNITS).await?;
    stop(run, "stop the primary", primary.into_iter().collect(), &MEMBER_UNITS).await?;
    // A host that the inventory no longer gives the role may still have a server.
    stop(run, "stop ZooKeeper", run.remotes.iter().collect(), &ENSEMBLE_UNITS).await
}

/// The facts are as old as the prompt.
async fn is_primary(member: &Remote<'_>) -> Result<bool, Failure> {
    let reply = Agent::new(&member.session, TIMEOUT).probe("/primary").await;
    Ok(reply.map_err(|error| member.broken("find the primary", &error))? == Reply::Answer(200))
}

/// Stops and disables `units` on all of `remotes` at once.
async fn stop(run: &Run<'_>, stage: &str, remotes: Vec<&Remote<'_>>, units: &[&str]) -> Result<(), Failure> {
    run.stage(stage);
    let stops = remotes.into_iter().map(async |remote| {
        for unit in units {
            let stop = Change::new(ChangeKind::Remove, Operation::StopUnit { unit: (*unit).to_owned() });
            run.step(remote, &stop).await?;
        }
        // A power loss must not enable them again.
        remote.run_checked(stage, "sync /etc/systemd/system/multi-user.target.wants").await
    });
    join_all(stops).await.into_iter().collect()
}

/// If one of `hosts` was the primary at the stop, starts it alone and removes it from the list. Only that member has all
/// commits, and an asynchronous standby that started first could take over without them.
pub(super) async fn start_former_primary<'a>(run: &Run<'a>, hosts: &mut Vec<Work<'a>>) -> Result<bool, Failure> {
    let (step, test) = ("find the former primary", format!("test -e {FORMER_PRIMARY}"));
    let found = try_join_all(hosts.iter().map(|(remote, _)| remote.run(step, &test, &[], TIMEOUT))).await?;
    let Some(index) = found.iter().position(Output::ok) else { return Ok(false) };
    let (remote, plan) = hosts.remove(index);
    run.host(Phase::Agents, remote, plan).await?;
    remote.run_checked(step, &format!("rm {FORMER_PRIMARY}")).await?;
    let hint = "repair this member and run again; a run without that starts the other members, and one may take over";
    let alone = [remote];
    let led = await_primary(&alone, HEALTH_AFTER, async |remote| run.member(remote, false).await).await;
    led.map(|_| true).map_err(|failure| failure.with_hint(hint))
}
