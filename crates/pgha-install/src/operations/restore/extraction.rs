//! What the restores of tables and of a database share: a side copy that lasts until its data is on the primary.

use std::time::{Duration, Instant};

use pgha_core::restore::{CopyState, Phase, Request};

use super::member::{self, InspectedMember};
use super::{copy, side_copy};
use crate::engine::outcome::Outcome;
use crate::engine::restore_command::remove_copy;
use crate::engine::stages::Hosts;
use crate::host::remote::Remote;
use crate::output::event::Failure;

const REMOVE: &str = "remove the copy";
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Extraction<'a> {
    pub(super) hosts: &'a Hosts<'a>,
    pub(super) candidates: &'a [&'a InspectedMember<'a>],
    pub(super) request: &'a Request,
    pub(super) changes: usize,
    /// What `--plan` remarks if there is no copy yet.
    pub(super) unchecked: &'a str,
}

impl Extraction<'_> {
    /// `extract` returns its report, or `None` with `--plan`. If it fails, the copy is kept for another run.
    pub(super) async fn run(
        &self,
        extract: impl AsyncFnOnce(&Remote<'_>, &CopyState) -> Result<Option<String>, Outcome>,
    ) -> Result<Outcome, Outcome> {
        let Self { hosts, candidates, request, changes, unchecked } = *self;
        let (member, copy) = if hosts.options.read_only {
            let (member, plan) = copy::plan(candidates, request).await.map_err(|failure| hosts.fail(failure))?;
            hosts.reporter.report(&copy::describe_plan(member.remote, &plan));
            let ready = member.state.copies.requested().filter(|copy| copy.phase == Phase::Ready && copy.is_running);
            let Some(copy) = ready else {
                hosts.remark(unchecked);
                return Ok(Outcome::Planned(changes));
            };
            (member, copy.clone())
        } else {
            Box::pin(side_copy::open(hosts, candidates, request)).await?
        };
        let remote = member.remote;
        let kept = format!(
            "the copy is kept on {} for another run; `restore INVENTORY --remove-copy` removes it",
            remote.name()
        );
        let Some(report) = Box::pin(extract(remote, &copy)).await.inspect_err(|_| hosts.remark(&kept))? else {
            return Ok(Outcome::Planned(changes));
        };
        let mut is_complete = hosts.all_reachable();
        let has_existed = member.state.copies.requested().is_some_and(|earlier| earlier.id == copy.id);
        // A copy for one database has no other use.
        if has_existed && request.database.is_none() {
            hosts.remark(kept);
        } else if let Err(failure) = hosts.timed_step(remote, REMOVE, remove_copy(remote, REMOVE, &copy)).await {
            hosts.report([failure]);
            is_complete = false;
        }
        hosts.report_finished(changes, report.lines().map(str::to_owned).collect());
        Ok(if is_complete { Outcome::Done(changes) } else { Outcome::Partly })
    }
}

pub(super) async fn find_primary<'a>(members: &[InspectedMember<'a>], step: &str) -> Result<&'a Remote<'a>, Failure> {
    member::current_primary(members).await.ok_or_else(|| Failure {
        host: None,
        step: step.to_owned(),
        cause: "no reachable member is the primary".to_owned(),
        hint: Some("see `pghactl why`, and run again when the cluster accepts writes".to_owned()),
    })
}

/// Runs `work`, and reports its `state` now and then. `None` if the operator interrupts it.
pub(super) async fn unless_interrupted<T>(
    hosts: &Hosts<'_>,
    primary: &Remote<'_>,
    step: &str,
    state: impl Fn() -> String,
    work: impl Future<Output = T>,
) -> Option<T> {
    let report = async {
        let mut last_report = Instant::now();
        while !hosts.options.interrupt.is_requested() {
            if last_report.elapsed() >= REPORT_INTERVAL {
                last_report = Instant::now();
                hosts.report_wait(primary, step, &state());
            }
            tokio::time::sleep(copy::POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        result = Box::pin(work) => Some(result),
        () = report => None,
    }
}
