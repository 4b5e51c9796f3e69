//! What all parts of a run share: its plan, its hosts, and the reporting of stages and failures.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::engine::behavior::{Acceptance, Place};
use crate::engine::gates::CopyProgress;
use crate::engine::interrupt::Interrupt;
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Item, Plan};
use crate::host::facts::Facts;
use crate::host::remote::Remote;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::roles::{Blueprint, Phase, registry, upgrade_state};

/// A run that has a plan.
pub(crate) struct Run<'a> {
    pub(crate) blueprint: &'a Blueprint,
    pub(crate) reporter: &'a Reporter,
    /// The reachable hosts.
    pub(crate) remotes: &'a [Remote<'a>],
    pub(crate) facts: &'a BTreeMap<String, Facts>,
    pub(crate) plan: &'a Plan,
    pub(crate) interrupt: &'a Interrupt,
    /// The user who started the run.
    pub(crate) owner: &'a str,
    /// `--force`: switchovers and restarts interrupt long transactions through the pooler.
    pub(crate) force: bool,
    /// `--recreate`: dropped databases and schemas are created empty.
    pub(crate) recreates: bool,
    pub(crate) acceptance: &'a Acceptance,
    /// The primary of the source, while an adoption installs new hosts.
    pub(crate) source: Option<Place<'a>>,
    pub(crate) copy_progress: CopyProgress,
    /// The hosts that have got their packages and files ahead of the rollout.
    pub(crate) prepared: OnceCell<Vec<String>>,
}

/// A host with its part of the plan.
pub(crate) type Work<'a> = (&'a Remote<'a>, &'a HostPlan);

impl<'a> Run<'a> {
    /// Reports a failure that ends the run.
    pub(crate) fn fail(&self, failure: Failure) -> Outcome {
        self.reporter.report(&Event::Failed(failure));
        Outcome::Failed
    }

    /// Reports the failures among `results`. The error says whether some or all have failed.
    pub(crate) fn judge<T>(&self, results: &[Result<T, Failure>]) -> Result<(), Outcome> {
        let failures: Vec<&Failure> = results.iter().filter_map(|result| result.as_ref().err()).collect();
        for failure in &failures {
            self.reporter.report(&Event::Failed((*failure).clone()));
        }
        match failures.len() {
            0 => Ok(()),
            all if all == results.len() => Err(Outcome::Failed),
            _ => Err(Outcome::SomeFailed),
        }
    }

    /// The reachable members, except for a reserve standby.
    pub(crate) fn members(&self) -> impl Iterator<Item = &'a Remote<'a>> {
        let is_reserve = move |name| upgrade_state::is_reserve(name, self.facts.values());
        self.remotes.iter().filter(move |remote| remote.host.is_member() && !is_reserve(&remote.host.name))
    }

    /// The reachable ZooKeeper servers.
    pub(crate) fn zookeepers(&self) -> impl Iterator<Item = &'a Remote<'a>> {
        self.remotes.iter().filter(|remote| remote.host.is_zookeeper())
    }

    /// The reachable balancers.
    pub(crate) fn balancers(&self) -> impl Iterator<Item = &'a Remote<'a>> {
        self.remotes.iter().filter(|remote| remote.host.is_balancer())
    }

    /// Pairs plans with their hosts, and skips unreachable ones.
    pub(crate) fn work(&self, plans: &[&'a HostPlan]) -> Vec<Work<'a>> {
        let remote = |plan: &HostPlan| self.remotes.iter().find(|remote| remote.host.name.as_str() == plan.host);
        plans.iter().filter_map(|plan| Some((remote(plan)?, *plan))).collect()
    }

    /// A host's changes of one phase, unless they were applied ahead of it.
    pub(crate) fn due<'p>(&self, plan: &'p HostPlan, phase: Phase) -> Vec<&'p Item> {
        let is_applied = phase == Phase::Prepare && self.prepared.get().is_some_and(|names| names.contains(&plan.host));
        if is_applied { Vec::new() } else { plan.in_phase(phase).collect() }
    }

    /// Whether a host's agent was running when the run started.
    pub(crate) fn runs_member(&self, host: &str) -> bool {
        self.facts.get(host).is_some_and(registry::runs_agent)
    }

    /// Reports the start of a stage.
    pub(crate) fn stage(&self, stage: impl Into<String>) {
        self.reporter.report(&Event::StageStarted { stage: stage.into() });
    }

    /// Reports a check that has passed.
    pub(crate) fn verified(&self, what: String) {
        self.reporter.report(&Event::Verified { what });
    }

    /// Reports a warning or a note.
    pub(crate) fn remark(&self, text: String) {
        self.reporter.report(&Event::Remark { text });
    }

    /// Reports what a step is waiting for.
    pub(crate) fn report_wait(&self, remote: &Remote<'_>, step: &str, why: &str) {
        let (host, step, why) = (remote.name(), step.to_owned(), why.to_owned());
        self.reporter.report(&Event::StepWaits { host, step, why });
    }
}
