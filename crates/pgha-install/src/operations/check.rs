//! `pgha-install check`: runs the preflight checks, and measures the disks and the network.

use std::collections::BTreeMap;
use std::path::Path;

use pgha_core::lease::timing::{Profile, Timing};

use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::measurements::{self, Verdict};
use crate::engine::outcome::Outcome;
use crate::engine::plan::HostPlan;
use crate::engine::stages::{self, Hosts};
use crate::operations::adopt::runs;
use crate::output::event::Event;
use crate::output::measurements::SavedMeasurements;

pub(crate) async fn run(context: &Context) -> Result<Outcome, CommandError> {
    // With `[adopt]`, the checks are those of `adopt`.
    let blueprint = runs::blueprint(context)?;
    let run = context.with_hosts(&blueprint, async |hosts| {
        let mut facts = stages::gather_reachable(hosts).await?;
        stages::query_sources(hosts, &mut facts).await?;
        // The hosts are measured even if a check has failed, so that one run shows all problems.
        let mut failures = stages::preflight_failures(hosts, &facts);
        failures.extend(stages::version_failures(hosts, &facts).await);
        let survey = measure(hosts, &measurements::path(&context.options.inventory)).await;
        let plans = blueprint.cluster.hosts.iter().filter(|host| facts.contains_key(host.name.as_str()));
        let plans = plans.filter_map(|host| HostPlan::make(&blueprint, host, &facts).ok());
        let to_be_opened: Vec<String> = plans.filter(HostPlan::opens_firewall).map(|plan| plan.host).collect();
        let verdict = measurements::evaluate(&blueprint.cluster, &survey.hosts, &to_be_opened);
        let ports_are_open = report_verdict(hosts, verdict);
        report_delay(hosts, &survey);
        hosts.require_none(failures)?;
        let all_measured = hosts.all_reachable() && survey.hosts.len() == hosts.remotes.len();
        Ok(if all_measured && ports_are_open { Outcome::Done(0) } else { Outcome::Failed })
    });
    Box::pin(run).await
}

/// Reports each host's measurements and saves them in `file`.
async fn measure(hosts: &Hosts<'_>, file: &Path) -> SavedMeasurements {
    hosts.reporter.report(&Event::Waiting { what: "disk and network measurements".to_owned() });
    let mut measured = BTreeMap::new();
    for result in measurements::measure(&hosts.blueprint.cluster, &hosts.remotes).await {
        match result {
            Ok((host, figures)) => {
                hosts.reporter.report(&Event::Measured { host: host.clone(), figures: figures.clone() });
                measured.insert(host, figures);
            }
            Err(failure) => hosts.report([failure]),
        }
    }
    let survey = SavedMeasurements { at: jiff::Timestamp::now(), hosts: measured };
    if let Err(error) = measurements::save(file, &survey) {
        hosts.remark(format!("cannot write {}: {error}", file.display()));
    }
    survey
}

fn report_delay(hosts: &Hosts<'_>, survey: &SavedMeasurements) {
    let cluster = &hosts.blueprint.cluster;
    let (seconds, why) = measurements::recommended_delay(cluster, &survey.hosts);
    let configured = cluster.failover_delay.duration().as_secs();
    let what = format!("failover_delay = {seconds} is recommended: {why}; the inventory has {configured}");
    if configured < seconds {
        hosts.remark(format!("{what}. The delay also applies if the primary's host is really lost"));
    } else {
        hosts.reporter.report(&Event::Verified { what });
    }
}

/// Returns whether all ports that the cluster needs are open.
fn report_verdict(hosts: &Hosts<'_>, Verdict { closed, remarks, timing }: Verdict) -> bool {
    for remark in remarks {
        hosts.remark(remark);
    }
    let ports_are_open = closed.is_empty();
    hosts.report(closed);
    let name = |profile: Profile| format!("\"{profile:?}\"").to_lowercase();
    let configured = hosts.blueprint.cluster.profile;
    match timing {
        Some(fastest) if Timing::of(fastest).ttl <= Timing::of(configured).ttl => {
            let what =
                format!("disks and network allow timing = {}; the inventory has {}", name(fastest), name(configured));
            hosts.reporter.report(&Event::Verified { what });
        }
        fastest => hosts.remark(format!(
            "timing = {} is too fast for these disks and this network: they allow {}",
            name(configured),
            fastest.map_or_else(|| "no timing preset".to_owned(), |fastest| format!("{} at most", name(fastest)))
        )),
    }
    ports_are_open
}
