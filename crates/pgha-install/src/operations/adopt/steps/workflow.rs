//! Plans the steps, has the operator confirm them, and executes them.

use std::time::{Duration, Instant};

use pgha_commands::adopt::{Action, Mark};
use pgha_core::wire::Mode;

use super::{in_place, new_hosts, slots};
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::workflow::{Evidence, Identity, Save as _, Step, Store, Workflow, WorkflowError as _, WorkflowRun};
use crate::host::poll::{Verdict, poll};
use crate::operations::adopt::engine::{Engine, LONG, Stop};
use crate::operations::adopt::plan::plan;
use crate::operations::adopt::sides::{Job, Sides};
use crate::operations::adopt::situation::Situation;
use crate::operations::adopt::summary::summary;
use crate::operations::adopt::task::{Goal, Task, Way};
use crate::output::event::{Event, Failure, refusal};

/// How long a refusal, or the promotion that a killed run has requested, must last to count.
const SETTLE: Duration = Duration::from_secs(8);
const SAMPLE: Duration = Duration::from_secs(1);

/// Asks the operator to accept these warnings.
type Prompt<'a> = &'a dyn Fn(&[String]) -> bool;

impl<S: Sides> Engine<'_, S> {
    /// `resumes` is whether the hosts have the progress of the same, interrupted command. `--yes` has no `prompt`.
    pub(in crate::operations::adopt) async fn run(
        &mut self,
        store: Store<'_>,
        resumes: bool,
        operator: &str,
        prompt: Option<Prompt<'_>>,
    ) -> Result<Outcome, CommandError> {
        let (goal, way, reporter, read_only) = (self.goal, self.setup.way, self.reporter, store.is_read_only());
        let fail = |failure| CommandError::from_failure(failure, reporter);
        let (tasks, now) = self.plan().await.map_err(fail)?;
        if tasks.is_empty() || (goal == Goal::Cutover && now.source_follows() && !resumes) {
            return Ok(Outcome::Done(0));
        }
        if matches!(tasks[0], Task::Prepare | Task::Install) {
            self.check().await?;
        }
        let has_outage = tasks.iter().any(|task| task.stops_primary());
        let load = if has_outage { self.wal_rate().await } else { None };
        let mut summary = summary(goal, &tasks, &now, self.findings.get().and_then(|it| it.bytes), load);
        if goal == Goal::Cutover && now.any_has(Mark::Complete) {
            summary.warnings.clear();
        } else if let Some(findings) = self.findings.get().filter(|_| has_outage && way == Way::InPlace) {
            summary.warnings.extend_from_slice(&findings.dcs_readers);
        }
        let steps = tasks.iter().map(|task| Step::new(task.name(way), *task, Evidence::Incomplete)).collect();
        let run = WorkflowRun::plan(store, reporter, operator, Identity::new(goal.verb(), Vec::new()), steps).await;
        if way == Way::NewHosts {
            reporter.report(&Event::planned(tasks.len(), &summary));
        }
        if read_only {
            match way {
                Way::NewHosts if tasks.contains(&Task::Install) => self.job(Job::Install).await?,
                Way::NewHosts => {}
                Way::InPlace => summary.warnings.into_iter().for_each(|warning| self.remark(warning)),
            }
            // The first run gives new hosts their packages.
            let is_ready = way == Way::InPlace || !now.site.members.is_empty();
            if tasks.contains(&Task::Compare) && is_ready && now.serving().is_some() {
                self.compare(&now).await.map_err(fail)?;
            } else if tasks[0] == Task::Prepare {
                self.compare_access(&now).await.map_err(fail)?;
            }
            return Ok(Outcome::Planned(tasks.len()));
        }
        if tasks[0] == Task::Prepare {
            self.compare_access(&now).await.map_err(fail)?;
        }
        if let Some(prompt) = prompt.filter(|_| !summary.warnings.is_empty()) {
            if !reporter.confirms(prompt, &summary.warnings) {
                return Ok(Outcome::Declined);
            }
            if self.plan().await.map_err(fail)?.0 != tasks {
                return Err(fail(refusal("the servers have changed since the plan was shown", "run again")));
            }
        }
        run.execute(self).await?;
        Ok(if self.needs_attention.get() { Outcome::SomeFailed } else { Outcome::Done(tasks.len()) })
    }

    /// The steps to the goal, and the situation from which they follow.
    async fn plan(&self) -> Result<(Vec<Task>, Situation), Failure> {
        let started = Instant::now();
        let check = async || {
            let now = self.survey().await?;
            if now.site.mode() == Some(Mode::Demoting) && started.elapsed() < LONG.0 {
                return Ok(Verdict::Suspended);
            }
            let tasks = plan(self.goal, &now, self.setup.system_id, self.force);
            let is_awaiting = now.site.record().is_some_and(|it| it.awaited.is_some());
            let is_settled = now.way == Way::InPlace || (tasks.is_ok() && !is_awaiting);
            Ok(if is_settled { Verdict::Passed((tasks, now)) } else { Verdict::Pending((tasks, now)) })
        };
        let (tasks, now) = poll(S::schedule(SETTLE, LONG.1), check).await?.unwrap_or_else(|unmet| unmet.why);
        Ok((tasks?.into_iter().filter(|task| *task != Task::Backup || self.setup.has_backups).collect(), now))
    }

    /// Bytes per second. Standbys count too, because the primary may be one of pgha's own members.
    async fn wal_rate(&self) -> Option<u64> {
        let mut first: Option<(Situation, Instant)> = None;
        let sample = async || {
            let now = self.survey().await?;
            let Some((before, at)) = &first else {
                first = Some((now, Instant::now()));
                return Ok(Verdict::<_, Failure>::Suspended);
            };
            let bytes =
                before.servers.iter().zip(&now.servers).filter_map(|(a, b)| Some(b.position?.ahead_of(a.position?)));
            let rate = bytes.max().map(|bytes| u128::from(bytes) * 1000 / at.elapsed().as_millis().max(1));
            Ok(Verdict::Passed(rate.and_then(|rate| u64::try_from(rate).ok())))
        };
        self.wait((SAMPLE, SAMPLE), sample).await.ok().flatten()
    }

    async fn compare(&self, now: &Situation) -> Result<(), Failure> {
        let primary = now.serving().ok_or_else(|| refusal("no server is the primary", "run again"))?;
        self.sides.compare(primary).await
    }

    async fn compare_access(&self, now: &Situation) -> Result<(), Failure> {
        self.sides.compare_access(&now.head()?.name).await
    }

    async fn perform(&self, task: Task) -> Result<(), Stop> {
        match (task, self.setup.way) {
            (Task::Prepare, _) => new_hosts::prepare(self).await?,
            (Task::Install, Way::NewHosts) => self.job(Job::Install).await?,
            (Task::Install, Way::InPlace) => in_place::install_beside(self).await?,
            (Task::Compare, _) => self.compare(&self.survey().await?).await?,
            (Task::GetReady, Way::NewHosts) => new_hosts::await_cluster(self).await?,
            (Task::GetReady, Way::InPlace) => in_place::start_services(self).await?,
            (Task::Detach, Way::NewHosts) => new_hosts::detach_or_explain(self).await?,
            (Task::Detach, Way::InPlace) => in_place::detach_and_save(self).await?,
            (Task::Switch, Way::NewHosts) => new_hosts::switch(self).await?,
            (Task::Switch, Way::InPlace) => in_place::hand_over(self).await?,
            (Task::Follow, _) => new_hosts::follow(self).await?,
            (Task::Apply, Way::NewHosts) => self.job(Job::Apply).await?,
            (Task::Apply, Way::InPlace) => in_place::complete(self).await?,
            (Task::Backup, _) => self.job(Job::AwaitBackup).await?,
            (Task::SwitchToHead, _) => in_place::switch_to_head(self).await?,
            (Task::Return, Way::NewHosts) => new_hosts::give_back(self).await?,
            (Task::Return, Way::InPlace) => in_place::halt(self).await?,
            (Task::Revive, Way::NewHosts) => new_hosts::revive(self).await?,
            (Task::Revive, Way::InPlace) => in_place::restore(self).await?,
            (Task::CheckSlots, _) => slots::report_lost_slots(self, self.survey().await).await,
            (Task::Attach, Way::NewHosts) => self.attach().await?,
            (Task::Attach, Way::InPlace) => in_place::start_and_attach(self).await?,
            (Task::StandBy, Way::NewHosts) => new_hosts::rejoin(self).await?,
            (Task::StandBy, Way::InPlace) => self.job(Job::StopServices).await?,
            (Task::Retire, Way::NewHosts) => self.on_sources("stop the source permanently", Action::Retire).await?,
            (Task::Retire, Way::InPlace) => in_place::finish(self).await?,
            (Task::Forget, _) => self.job(Job::Forget).await?,
        }
        Ok(())
    }
}

impl<S: Sides> Workflow for Engine<'_, S> {
    type Task = Task;
    type Error = CommandError;

    async fn precondition(&mut self, task: &Task) -> Result<(), CommandError> {
        let result = if task.is_urgent() { Ok(()) } else { self.check_interrupt() };
        result.map_err(|failure| CommandError::from_failure(failure, self.reporter))
    }

    async fn action(&mut self, task: &Task) -> Result<(), CommandError> {
        let way = self.setup.way;
        let mut failure = match Box::pin(self.perform(*task)).await {
            Ok(()) => return Ok(()),
            Err(Stop::Ended(error)) => return Err(error),
            Err(Stop::Failed(failure)) => failure,
        };
        if failure.host.is_none() {
            task.name(way).clone_into(&mut failure.step);
        }
        let error = CommandError::from_failure(failure, self.reporter);
        // The primary has moved, and a cluster without a following source needs its backup all the more.
        if matches!((self.goal, task), (Goal::Cutover, Task::Follow) | (_, Task::StandBy)) {
            self.needs_attention.set(true);
            return Ok(());
        }
        Err(error)
    }

    /// Each action waits for its own result.
    async fn postcondition(&mut self, _task: &Task) -> Result<(), CommandError> {
        Ok(())
    }
}
