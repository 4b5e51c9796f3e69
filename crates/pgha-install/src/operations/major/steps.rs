//! The action and the undo of each step.

use futures_util::future::join_all;
use pgha_core::types::time::Millis;
use pgha_core::upgrade::RehearsalRequest;
use pgha_core::wire::{UpgradePhase, UpgradePlan, UpgradeRequest};

use super::agents::{UpgradeAgents, primary};
use super::archive::upgrade_archive;
use super::backups::Repositories;
use super::plan::{Goal, Task};
use super::request::Request;
use super::selection::Selection;
use super::{backups, checks, configure, phases, rehearsal, staging};
use crate::engine::behavior::Purpose;
use crate::engine::command::context::Context;
use crate::engine::outcome::Outcome;
use crate::engine::stages::Hosts;
use crate::engine::workflow::{Undo, Workflow};
use crate::output::event::Failure;

pub(super) struct Upgrade<'a> {
    context: &'a Context,
    hosts: &'a Hosts<'a>,
    request: &'a Request,
    pub(super) agents: UpgradeAgents<'a>,
    /// The rehearsal's estimate.
    outage: Millis,
    /// The attempt that this run has staged.
    plan: Option<UpgradePlan>,
    has_extended_hold: bool,
    /// The members had a state without a record, so their new data directories may hold commits.
    pub(super) has_unknown_state: bool,
    pub(super) is_archive_suspended: bool,
    /// A part of the aftercare has failed.
    pub(super) has_leftovers: bool,
}

impl<'a> Upgrade<'a> {
    pub(super) fn new(context: &'a Context, hosts: &'a Hosts<'a>, request: &'a Request) -> Self {
        Self {
            context,
            hosts,
            request,
            agents: UpgradeAgents::new(hosts),
            outage: Millis(0),
            plan: None,
            has_extended_hold: false,
            has_unknown_state: false,
            is_archive_suspended: false,
            has_leftovers: false,
        }
    }

    pub(super) fn confirm(&self, dangers: &[String]) -> Result<(), Outcome> {
        let agrees = self.hosts.reporter.confirms(|it| self.context.confirm(it), dangers);
        if agrees { Ok(()) } else { Err(Outcome::Declined) }
    }

    pub(super) async fn select(&mut self) -> Result<Selection, Outcome> {
        Box::pin(checks::select(&mut self.agents, &self.request.reserve)).await.map_err(|it| self.hosts.fail(it))
    }

    fn stop(&self, cause: &str) -> Outcome {
        let hint = Some("run the same command again".to_owned());
        self.hosts.fail(Failure { host: None, step: "upgrade".to_owned(), cause: cause.to_owned(), hint })
    }

    fn check_interrupt(&self) -> Result<(), Outcome> {
        if self.hosts.options.interrupt.is_requested() { Err(self.stop("interrupted")) } else { Ok(()) }
    }

    async fn compare(&self) -> Result<(), Outcome> {
        let (hosts, comparison) = (self.hosts, checks::comparison(self.hosts).await?);
        let purpose = if self.request.goal == Goal::Rehearse { Purpose::Preview } else { Purpose::Move };
        Box::pin(comparison.run(purpose, hosts.options.acceptance, hosts.reporter)).await.map_err(|it| hosts.fail(it))
    }

    async fn rehearse(&mut self) -> Result<(), Outcome> {
        self.compare().await?;
        let Request { goal, query, database, accepts_losses, .. } = self.request;
        // A rehearsal alone loses nothing.
        let (to, accepts_losses) = (self.hosts.blueprint.cluster.version, *accepts_losses || *goal == Goal::Rehearse);
        rehearsal::check(self.hosts, accepts_losses).await?;
        let selection = self.select().await?;
        let member = self.hosts.members().find(|it| it.host.name == *selection.rehearses());
        let bin_dir = member.map(|it| it.host.platform().bin_dir(to).into()).unwrap_or_default();
        let request = RehearsalRequest { to, bin_dir, query: query.clone(), database: database.clone() };
        self.outage = rehearsal::rehearse(self.hosts, &selection, &request, accepts_losses).await?;
        Ok(())
    }

    /// The rehearsal and the prompt may take hours, so the members are chosen and checked again.
    async fn stage(&mut self) -> Result<(), Outcome> {
        let (hosts, selection) = (self.hosts, self.select().await?);
        let outage = format!(
            "writes stop for about {:.1} s, and all sessions end except those of pooled clients",
            self.outage.duration().as_secs_f64()
        );
        self.confirm(&[vec![outage], selection.consequences()].concat())?;
        self.compare().await?;
        rehearsal::check(hosts, self.request.accepts_losses).await?;
        // A revert before the first client keeps a data directory without commits, which staging does not replace.
        let earlier = self.agents.record().await.map_err(|it| hosts.fail(it))?;
        if earlier.is_some_and(|it| it.phase == UpgradePhase::Reverted && !it.released) {
            Box::pin(self.unstage()).await?;
        }
        self.has_extended_hold = Box::pin(configure::extend_hold(hosts, self.outage)).await?;
        self.plan = Some(staging::stage(hosts, selection, self.outage).await?);
        Ok(())
    }

    async fn switch(&mut self) -> Result<(), Outcome> {
        let plan = self.plan.take().ok_or_else(|| self.stop("the members are not staged"))?;
        staging::checkpoint(self.hosts, &plan).await?;
        self.check_interrupt()?;
        self.is_archive_suspended = true;
        phases::switch(&mut self.agents, plan).await.map_err(|it| self.hosts.fail(it))
    }

    /// The next attempt replaces what is left on a member that cannot be cleaned now.
    async fn unstage(&self) -> Result<(), Outcome> {
        let hosts = self.hosts;
        let cleaned =
            join_all(phases::await_version(hosts).await.into_iter().map(|it| staging::clean(hosts, it))).await;
        for failure in cleaned.into_iter().filter_map(Result::err) {
            hosts.remark(failure.to_string());
        }
        if self.has_extended_hold { configure::reload_balancers(hosts, hosts.blueprint).await } else { Ok(()) }
    }
}

impl Workflow for Upgrade<'_> {
    type Task = Task;
    type Error = Outcome;

    const DURABLE: bool = true;

    async fn action(&mut self, task: &Task) -> Result<(), Outcome> {
        let hosts = self.hosts;
        let fail = |failure| hosts.fail(failure);
        // Ctrl-C does not leave the archive suspended.
        if !self.is_archive_suspended {
            self.check_interrupt()?;
        }
        match task {
            Task::Packages => Box::pin(configure::install_packages(hosts)).await,
            Task::Rehearse => Box::pin(self.rehearse()).await,
            Task::Stage => Box::pin(self.stage()).await,
            Task::Switch => Box::pin(self.switch()).await,
            Task::Revert => Box::pin(phases::revert(&mut self.agents)).await.map_err(fail),
            Task::Archive => {
                self.is_archive_suspended = true;
                // pgBackRest would connect to a standby that still runs the other version.
                phases::await_version(hosts).await;
                Box::pin(upgrade_archive(hosts, primary(hosts).await.map_err(fail)?)).await
            }
            Task::Configure => Box::pin(configure::configure_members(hosts)).await,
            Task::Backup => Box::pin(backups::start(hosts)).await.map_err(fail),
            Task::Aftercare => {
                self.has_leftovers = !Box::pin(rehearsal::aftercare(hosts)).await.map_err(fail)?;
                Ok(())
            }
            Task::AwaitBackup => match self.request.goal {
                Goal::Finish if hosts.options.force => Ok(()),
                Goal::Finish => Box::pin(backups::complete(hosts, Repositories::Any)).await.map_err(fail),
                _ => Box::pin(backups::complete(hosts, Repositories::All)).await.map_err(fail),
            },
            Task::Finish => self.agents.request(&UpgradeRequest::Finish).await.map(drop).map_err(fail),
            Task::Members => {
                let record = self.agents.record().await.map_err(fail)?;
                let pending = record.filter(|it| self.request.goal == Goal::Upgrade && !it.phase.is_over());
                let reserve = pending.and_then(|it| it.plan.reserve);
                configure::await_members(hosts, hosts.members().filter(|it| Some(&it.host.name) != reserve.as_ref()))
                    .await
            }
            Task::Clean => {
                hosts.require_all(join_all(hosts.members().map(|it| staging::clean(hosts, it))).await).map(drop)
            }
            Task::Verify => Box::pin(configure::complete(hosts, &|dangers| self.context.confirm(dangers))).await,
        }
    }

    async fn postcondition(&mut self, task: &Task) -> Result<(), Outcome> {
        if matches!(task, Task::Revert | Task::Configure) {
            self.is_archive_suspended = *task == Task::Revert;
            primary(self.hosts).await.map_err(|it| self.hosts.fail(it))?;
        }
        Ok(())
    }

    /// The members need their staged state unless the record shows that the old version stays.
    async fn undo(&mut self, task: &Task) -> Result<Undo, Outcome> {
        if !matches!(task, Task::Stage | Task::Switch) {
            return Ok(Undo::Stop);
        }
        let record = self.agents.record().await.map_err(|it| self.hosts.fail(it))?;
        if record.map_or(self.has_unknown_state, |it| {
            !it.phase.is_over() || it.current().version == self.hosts.blueprint.cluster.version
        }) {
            return Ok(Undo::Stop);
        }
        self.is_archive_suspended = false;
        if *task == Task::Stage {
            Box::pin(self.unstage()).await?;
        }
        Ok(Undo::Done)
    }
}
