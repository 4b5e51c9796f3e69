//! `pgha-install site switchover`: the workflow that reverses the roles of two sites.
//!
//! The modes of the sites show which steps are done, so stale progress neither skips nor blocks one.

use std::time::Instant;

use pgha_client::Client;

use super::collations::{CollationCheck, REFRESH};
use super::connect::with_sites;
use super::run::SiteRun;
use super::switchover::{self, Circumstances};
use crate::engine::behavior::{Comparison, Kind, Manager, Purpose};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::command::unfinished_adoption::require_finished;
use crate::engine::outcome::Outcome;
use crate::engine::site::agents::SiteHosts;
use crate::engine::site::state::{Plan, Site, Sites};
use crate::engine::workflow::{Evidence, Identity, Step, Store, Workflow, WorkflowRun};
use crate::host::agents::members;

const DEMOTE: &str = "demote the primary site";
const PROMOTE: &str = "wait for the new primary";
const FOLLOW: &str = "wait for the other site to follow";

pub(crate) async fn run(context: &Context) -> Result<Outcome, CommandError> {
    Box::pin(with_sites(context, switch_over)).await
}

async fn switch_over(mut run: SiteRun<'_>) -> Result<Outcome, Outcome> {
    require_finished(run.own.hosts.cluster, run.own.hosts.remotes, "a site switchover")
        .await
        .map_err(|it| run.fail(it))?;
    let _locks = run.lock().await?;
    let circumstances = circumstances(&mut run).await;
    let planner = |sites: &Sites| switchover::plan(sites, &circumstances);
    let (plan, sites) = run.plan(&planner).await?;
    let (reporter, options) = (run.reporter, run.options);
    let (identity, store) =
        (Identity::new(options.verb, Vec::new()), Store::new(run.own.hosts.remotes, options.read_only));
    if plan == Plan::Done && store.resumable(&identity).await.is_none() {
        return Ok(run.finish_unchanged(sites.result()));
    }
    let collations = match &run.other {
        Some(other) => Box::pin(CollationCheck::between(other, &run.own)).await.map_err(|it| run.fail(it))?,
        None => None,
    };
    let due = collations.as_ref().filter(|_| matches!(plan, Plan::Request(..)));
    if let Some(check) = due {
        compare_collations(&run, check).await?;
    }
    if matches!(plan, Plan::Request(..)) {
        Box::pin(compare_behavior(&run, &sites)).await?;
    }
    let steps = steps(&plan, collations.is_some());
    let mut planned = WorkflowRun::plan(store, reporter, options.operator, identity, steps).await;
    run.confirm(&plan, &planner).await?;
    if let Some(check) = due {
        check_indexes(&run, check, false).await?;
        // That may have taken hours.
        run.reconsider(&plan, &planner).await?;
    }
    planned.checkpoint().await;
    let mut switch = Switchover { run, plan, collations, before: sites.clone(), sites, has_leftovers: false };
    planned.execute(&mut switch).await?;
    let Switchover { run, sites, has_leftovers, .. } = switch;
    let outcome = run.finish(&sites, run.after_promotion(&sites)).await;
    Ok(if has_leftovers { Outcome::SomeFailed } else { outcome })
}

async fn circumstances(run: &mut SiteRun<'_>) -> Circumstances {
    run.observe().await;
    let config = run.own.ask(Client::config).await;
    let is_strict = config.is_some_and(|it| it.settings().is_strict());
    let (unlogged, restore) = match &mut run.other {
        Some(other) => (other.ask(Client::unlogged).await, other.ask(Client::restore_status).await.flatten()),
        None => (None, None),
    };
    Circumstances { force: run.options.force, unlogged, restore, is_strict }
}

async fn compare_behavior(run: &SiteRun<'_>, sites: &Sites) -> Result<(), Outcome> {
    let primary = sites.other.as_ref().and_then(Site::primary);
    let Some((other, (primary, _))) = run.other.as_ref().zip(primary) else { return Ok(()) };
    let Some(old) = other.hosts.remotes.iter().find(|it| it.name() == primary.name()) else { return Ok(()) };
    let SiteHosts { cluster, secrets, remotes, .. } = run.own.hosts;
    let comparison = Comparison {
        kind: Kind::SiteSwitchover,
        cluster,
        old: (old, Manager::Pgha { cluster: other.hosts.cluster, secrets: other.hosts.secrets }),
        new: members(remotes).map(|remote| (remote, Manager::Pgha { cluster, secrets })).collect(),
    };
    let purpose = if run.options.read_only { Purpose::Plan } else { Purpose::Move };
    comparison.run(purpose, run.options.acceptance, run.reporter).await.map_err(|it| run.fail(it))
}

async fn compare_collations(run: &SiteRun<'_>, check: &CollationCheck<'_>) -> Result<(), Outcome> {
    Box::pin(check.compare()).await.map_err(|it| run.fail(it))?;
    run.remark(format!("{}: the collations in use agree, and amcheck will check their indexes", check.difference));
    Ok(())
}

async fn check_indexes(run: &SiteRun<'_>, check: &CollationCheck<'_>, is_promoted: bool) -> Result<(), Outcome> {
    run.remark("running amcheck, which reads each table once for each of its text indexes".to_owned());
    for remark in Box::pin(check.amcheck(is_promoted)).await.map_err(|it| run.fail(it))? {
        run.remark(remark);
    }
    Ok(())
}

enum Task {
    Demote,
    Promote,
    Refresh,
    Follow,
    Verify,
}

fn steps(plan: &Plan, has_other_libraries: bool) -> Vec<Step<Task>> {
    let done_if = |is_done: bool| if is_done { Evidence::Complete } else { Evidence::Incomplete };
    let mut steps = vec![
        Step::new(DEMOTE, Task::Demote, done_if(!matches!(plan, Plan::Request(..)))),
        Step::new(PROMOTE, Task::Promote, done_if(*plan == Plan::Done)),
    ];
    steps.extend(has_other_libraries.then(|| Step::new(REFRESH, Task::Refresh, Evidence::Incomplete)));
    steps.extend([
        Step::new(FOLLOW, Task::Follow, Evidence::Incomplete),
        Step::new("connect through the balancers", Task::Verify, Evidence::Incomplete),
    ]);
    steps
}

struct Switchover<'a> {
    run: SiteRun<'a>,
    plan: Plan,
    collations: Option<CollationCheck<'a>>,
    before: Sites,
    /// The state at the end of the latest wait.
    sites: Sites,
    /// The other site does not follow, or a balancer does not lead to the primary.
    has_leftovers: bool,
}

impl Workflow for Switchover<'_> {
    type Task = Task;
    type Error = Outcome;

    /// After the one request, the agents go on without the installer.
    async fn action(&mut self, task: &Task) -> Result<(), Outcome> {
        if let (Task::Refresh, Some(check)) = (task, &mut self.collations) {
            check.follow(&self.run.own);
            // A resumed run does not know whether the promotion had passed the checks.
            if !matches!(self.plan, Plan::Request(..)) {
                compare_collations(&self.run, check).await?;
                check_indexes(&self.run, check, true).await?;
            }
            return check.refresh().await.map_err(|it| self.run.fail(it));
        }
        let (Task::Demote, Plan::Request(request, _), Some(other)) = (task, &self.plan, &mut self.run.other) else {
            return Ok(());
        };
        let sent = other.request(*request).await;
        sent.map_err(|it| self.run.rejected(DEMOTE, it.cause))
    }

    async fn postcondition(&mut self, task: &Task) -> Result<(), Outcome> {
        match task {
            Task::Demote | Task::Refresh => {}
            Task::Promote => {
                let hint = "run the same command again to wait. If one site is lost, run `pgha-install site promote` \
                            with the inventory of the other";
                let started = Instant::now();
                self.sites =
                    self.run.wait(PROMOTE, hint, |sites| switchover::handover(sites, started.elapsed())).await?;
            }
            Task::Follow => {
                let (hint, before) = ("its agents keep trying: see `pghactl why` on these members", &self.before);
                match self.run.wait(FOLLOW, hint, |sites| switchover::reversal(sites, before)).await {
                    Ok(sites) => self.sites = sites,
                    Err(_) if self.run.options.interrupt.is_requested() => return Err(Outcome::SomeFailed),
                    Err(_) => self.has_leftovers = true,
                }
            }
            Task::Verify => self.has_leftovers |= !self.run.verify_balancers(true).await,
        }
        Ok(())
    }
}
