//! A run: connect, gather, judge, plan, ask, apply, verify.
//!
//! ```text
//!  hosts ──► connect ──► lock ──► facts ──► preflight ──► plan ──► ask ──► apply ──► verify
//!                     (not with --plan)  ▲                 │              (rollout: who comes when)     │
//!                                        │                 └► --plan ends here                          │
//!                                        └───────── another pass, where a change takes several ─────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Instant;

use futures_util::future::join_all;
use pgha_core::lease::timing::{Profile, Timing};

use crate::commands::check;
use crate::commands::measurements::{self, Survey, Verdict};
use crate::commands::status::HostStatus;
use crate::credentials::secrets::owner_key;
use crate::engine::apply::Run;
use crate::engine::gates::Copying;
use crate::engine::interrupt::Interrupt;
use crate::engine::legacy;
use crate::engine::maintenance::{Kind, Maintenance};
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Plan};
use crate::engine::rolling;
use crate::engine::unlogged;
use crate::host::facts::{self, Facts};
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::host::run_log::Past;
use crate::inventory::Role;
use crate::inventory::model::Host;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::preflight;
use crate::roles::{Blueprint, has_stats_tls, last_backup};
use crate::ssh::{HostLock, Keyring, Session, SshError, Trust};

/// How to run.
#[derive(Clone)]
pub struct Options {
    /// How far to go.
    pub aim: Aim,
    /// Which host keys are good.
    pub trust: Trust,
    /// What somebody is asked for, to log in and to become root.
    pub keyring: Keyring,
    /// The user that runs it, as the lock says.
    pub owner: String,
    /// What it is told to do, as hosts remember it.
    pub verb: &'static str,
    /// Whether somebody wants it to end.
    pub interrupt: Interrupt,
    /// What is to be done in place of an installation.
    pub maintenance: Option<Maintenance>,
    /// Where measured figures are kept.
    pub figures: PathBuf,
}

/// How far a run goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aim {
    /// It says whether the hosts are fit, and changes nothing.
    Check,
    /// It says how the hosts are, and changes nothing.
    Status,
    /// It says what would be done, and changes nothing.
    Plan,
    /// It brings the hosts to what the inventory says.
    Apply,
}

/// How many runs of the past are shown.
const SHOWN: usize = 5;
/// The longest way that a running cluster has to go: from connections in clear to certificates.
const PASSES: usize = 5;

/// Runs. `agree` is asked when something dangerous would happen.
pub async fn run(
    blueprint: &Blueprint,
    options: &Options,
    reporter: &Reporter,
    agree: impl Fn(&[String]) -> bool,
) -> Outcome {
    let started = Instant::now();
    for remark in &blueprint.cluster.remarks {
        reporter.say(&Event::Remark { text: remark.clone() });
    }
    let (remotes, away) = connect(blueprint, options, reporter).await;
    // Nobody knows what a host does that lets nobody in: it cannot be said to have left.
    let leaves = |failure: &Failure| {
        let name = |host: &Host| failure.host.as_deref() == Some(host.name.as_str());
        blueprint.leaving.hosts.iter().any(name)
    };
    if remotes.is_empty() || away.iter().any(leaves) {
        report(away, reporter);
        join_all(remotes.iter().map(|remote| remote.session.close())).await;
        return Outcome::Failed;
    }
    let end = with_hosts(blueprint, options, reporter, &remotes, away, started, agree).await;
    join_all(remotes.iter().map(|remote| remote.session.close())).await;
    end
}

/// The hosts that answer, and why the others do not.
async fn connect<'a>(
    blueprint: &'a Blueprint,
    options: &Options,
    reporter: &Reporter,
) -> (Vec<Remote<'a>>, Vec<Failure>) {
    let attempts = blueprint.cluster.hosts.iter().chain(&blueprint.leaving.hosts).map(|host| async move {
        reporter.say(&Event::Connecting { host: host.name.to_string(), address: host.address.clone() });
        let attempt = Session::connect(host, &options.trust, &options.keyring).await;
        attempt.map(|session| Remote { host, session }).map_err(|error| (host, error))
    });
    let (mut remotes, mut away) = (Vec::new(), Vec::new());
    for attempt in join_all(attempts).await {
        match attempt {
            Ok(remote) => remotes.push(remote),
            Err((host, error @ SshError::Unreachable { .. })) if blueprint.leaving.has(host) => {
                let text = format!(
                    "{} is unreachable ({error}) and was not cleaned up. It would rejoin the cluster if it started \
                     again: wipe it, or run `pgha-install rotate` to invalidate its certificates",
                    host.name
                );
                reporter.say(&Event::Remark { text });
            }
            Err((host, error)) => away.push(Failure {
                host: Some(host.name.to_string()),
                step: "connect".to_owned(),
                cause: error.to_string(),
                hint: error.hint().map(str::to_owned),
            }),
        }
    }
    (remotes, away)
}

fn report(failures: impl IntoIterator<Item = Failure>, reporter: &Reporter) {
    for failure in failures {
        reporter.say(&Event::Failed(failure));
    }
}

/// All the good results, or `None` after the bad ones were reported.
fn all<T>(results: Vec<Result<T, Failure>>, reporter: &Reporter) -> Option<Vec<T>> {
    let mut good = Vec::new();
    let mut bad = Vec::new();
    for result in results {
        match result {
            Ok(value) => good.push(value),
            Err(failure) => bad.push(failure),
        }
    }
    let whole = bad.is_empty();
    report(bad, reporter);
    whole.then_some(good)
}

async fn with_hosts(
    blueprint: &Blueprint,
    options: &Options,
    reporter: &Reporter,
    remotes: &[Remote<'_>],
    away: Vec<Failure>,
    started: Instant,
    agree: impl Fn(&[String]) -> bool,
) -> Outcome {
    let _locks: Vec<HostLock> = if options.aim == Aim::Apply {
        let locks = remotes.iter().map(|remote| {
            let tell = |why: &str| {
                let (host, step, why) = (remote.name(), "take the lock".to_owned(), why.to_owned());
                reporter.say(&Event::StepWaits { host, step, why });
            };
            remote.lock(&options.owner, tell)
        });
        match all(join_all(locks).await, reporter) {
            Some(locks) => locks,
            None => return Outcome::Failed,
        }
    } else {
        Vec::new()
    };
    let complete = away.is_empty();
    let mut away = away;
    let (mut changes, mut agreed, mut next) = (0, BTreeSet::new(), Vec::new());
    for number in 0..PASSES {
        let Some(facts) = gather(blueprint, remotes, reporter).await else {
            return Outcome::Failed;
        };
        if number == 0 {
            for access in legacy::kept(&blueprint.cluster, &facts) {
                reporter.say(&Event::Remark { text: access.notice() });
            }
        }
        next = next_steps(blueprint, &facts);
        // What somebody has agreed to once comes again with each pass.
        let agree = |dangers: &[String]| {
            let new: Vec<String> = dangers.iter().filter(|danger| !agreed.contains(*danger)).cloned().collect();
            new.is_empty() || agree(&new)
        };
        let away = std::mem::take(&mut away);
        match pass(blueprint, options, reporter, remotes, &facts, (away, complete), agree).await {
            Ok(plan) => {
                changes += plan.changes();
                // What an upgrade has replaced may be in use still.
                let again = match &options.maintenance {
                    Some(maintenance) => maintenance.kind == Kind::Upgrade,
                    None => blueprint.left_for_later(&facts).is_some(),
                };
                if plan.changes() == 0 || !again {
                    break;
                }
                agreed.extend(plan.dangers(true));
            }
            Err(end) => return end,
        }
    }
    if complete && let Err(error) = blueprint.secrets.are_known() {
        reporter.say(&Event::Remark { text: error.to_string() });
    }
    for remote in remotes {
        reporter.say(&Event::HostDone { host: remote.name() });
    }
    reporter.say(&Event::Finished {
        changes,
        milliseconds: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        next,
    });
    if complete { Outcome::Done(changes) } else { Outcome::Partly }
}

/// From what is true of the hosts to what has been done about it. An error is the end of the run, which may be a good one.
async fn pass(
    blueprint: &Blueprint,
    options: &Options,
    reporter: &Reporter,
    remotes: &[Remote<'_>],
    facts: &BTreeMap<String, Facts>,
    (away, complete): (Vec<Failure>, bool),
    agree: impl Fn(&[String]) -> bool,
) -> Result<Plan, Outcome> {
    if options.aim == Aim::Status {
        report(away, reporter);
        return Err(status(blueprint, options, reporter, facts));
    }
    // A host that is down keeps nobody from managing the others. A cluster that is made has all of its hosts.
    let made = facts.values().any(|facts| Manifest::of(facts).is_some());
    report(away, reporter);
    if !complete && !made && options.aim != Aim::Check {
        return Err(Outcome::Failed);
    }
    let findings = preflight::judge(blueprint, facts);
    for remark in findings.remarks {
        reporter.say(&Event::Remark { text: remark });
    }
    let reachable = options.aim != Aim::Check || survey(blueprint, options, remotes, facts, reporter).await;
    if !findings.refusals.is_empty() {
        for refusal in findings.refusals {
            reporter.say(&Event::Failed(Failure {
                host: refusal.host,
                step: "check".to_owned(),
                cause: refusal.what,
                hint: Some(refusal.help),
            }));
        }
        return Err(Outcome::Failed);
    }
    if options.aim == Aim::Check {
        return Err(if complete && reachable { Outcome::Done(0) } else { Outcome::Failed });
    }
    let planned = match &options.maintenance {
        Some(maintenance) => rolling::needs(maintenance, blueprint, remotes)
            .await
            .map(|needs| maintenance.plan(&blueprint.cluster, facts, &needs)),
        None => Plan::make(blueprint, facts).map_err(|error| Failure {
            host: Some(error.host().to_owned()),
            step: "plan".to_owned(),
            cause: error.to_string(),
            hint: error.hint().map(str::to_owned),
        }),
    };
    let mut plan = match planned {
        Ok(plan) => plan,
        Err(failure) => {
            reporter.say(&Event::Failed(failure));
            return Err(Outcome::Failed);
        }
    };
    unlogged::warn(&mut plan, blueprint, remotes, facts).await;
    reporter.say(&Event::planned(plan.changes(), &plan));
    if options.aim == Aim::Plan {
        return Err(if complete { Outcome::Planned(plan.changes()) } else { Outcome::SomeFailed });
    }
    let dangers = plan.dangers(facts.values().any(Facts::is_in_use));
    if !dangers.is_empty() && !reporter.hush(|| agree(&dangers)) {
        return Err(Outcome::Declined);
    }
    let kept = blueprint.secrets.save().and_then(|()| blueprint.secrets.owe(&plan.database.passwords));
    let kept = kept.map_err(|error| error.to_string());
    if let Err(cause) = kept.and_then(|()| blueprint.pki.save().map_err(|error| error.to_string())) {
        reporter.say(&Event::Failed(Failure {
            host: None,
            step: "save the secrets file".to_owned(),
            cause,
            hint: None,
        }));
        return Err(Outcome::Failed);
    }
    let past = Past::now(&options.owner, options.verb);
    let noted = remotes.iter().map(|remote| async {
        let (step, changes) = ("record the start of the run", plan.changes_on(&remote.name()));
        if changes == 0 {
            return Ok(());
        }
        let noted = remote.order(step, &past.record(changes)).await;
        // A host that leaves may be one whose disk has failed.
        if blueprint.leaving.has(remote.host) {
            return Ok(());
        }
        noted?;
        match plan.hosts.iter().find(|plan| plan.host == remote.name()).and_then(HostPlan::begun) {
            Some(begun) => remote.apply(&begun, |_| {}).await,
            None => Ok(()),
        }
    });
    if all(join_all(noted).await, reporter).is_none() {
        return Err(Outcome::Failed);
    }
    let (interrupt, owner) = (&options.interrupt, options.owner.as_str());
    let copying = Copying::default();
    let run = Run { blueprint, reporter, remotes, facts, plan: &plan, interrupt, owner, copying };
    match &options.maintenance {
        Some(maintenance) => run.maintain(maintenance).await?,
        None => run.apply_and_verify().await?,
    }
    Ok(plan)
}

/// Says how the hosts are.
fn status(blueprint: &Blueprint, options: &Options, reporter: &Reporter, facts: &BTreeMap<String, Facts>) -> Outcome {
    // What cannot be planned has no differences to show; a run says why.
    let plan = Plan::make(blueprint, facts).ok();
    let of = |host: &Host| {
        let name = host.name.as_str();
        let own = plan.as_ref().and_then(|plan| plan.hosts.iter().find(|plan| plan.host == name));
        HostStatus::of(host, facts.get(name), own)
    };
    let hosts: Vec<HostStatus> = blueprint.cluster.hosts.iter().map(of).collect();
    let well = hosts.iter().all(HostStatus::is_well);
    let last_backup = facts.values().find_map(|facts| last_backup(&blueprint.cluster, facts));
    let runs = Past::of(facts.values(), SHOWN);
    reporter.say(&Event::Status { hosts, measured: Survey::load(&options.figures), last_backup, runs });
    let warnings = preflight::warnings(blueprint, facts);
    for text in &warnings {
        reporter.say(&Event::Remark { text: text.clone() });
    }
    if well && warnings.is_empty() { Outcome::Done(0) } else { Outcome::SomeFailed }
}

/// Measures, and says what follows from the figures; `false` where a cluster could not work.
async fn survey(
    blueprint: &Blueprint,
    options: &Options,
    remotes: &[Remote<'_>],
    facts: &BTreeMap<String, Facts>,
    reporter: &Reporter,
) -> bool {
    reporter.say(&Event::Waiting { what: "disk and network measurements".to_owned() });
    let mut measured_figures = BTreeMap::new();
    for measured in check::measure(&blueprint.cluster, remotes, facts).await {
        match measured {
            Ok((host, seen)) => {
                reporter.say(&Event::Measured { host: host.clone(), figures: seen.clone() });
                measured_figures.insert(host, seen);
            }
            Err(failure) => reporter.say(&Event::Failed(failure)),
        }
    }
    let measured = Survey { at: jiff::Timestamp::now(), hosts: measured_figures };
    if let Err(error) = measured.save(&options.figures) {
        reporter.say(&Event::Remark { text: format!("cannot write {}: {error}", options.figures.display()) });
    }
    let Verdict { closed, remarks, timing } = measurements::judge(&blueprint.cluster, &measured.hosts);
    for text in remarks {
        reporter.say(&Event::Remark { text });
    }
    let fit = closed.is_empty() && measured.hosts.len() == remotes.len();
    let hint = "docs/guides/security.md lists the ports between the hosts";
    report(
        closed.into_iter().map(|cause| Failure {
            host: None,
            step: "check the network".to_owned(),
            cause,
            hint: Some(hint.to_owned()),
        }),
        reporter,
    );
    let name = |profile: Profile| format!("{profile:?}").to_lowercase();
    let wanted = blueprint.cluster.profile;
    match timing {
        Some(fastest) if Timing::of(fastest).ttl <= Timing::of(wanted).ttl => reporter.say(&Event::Verified {
            what: format!(
                "disks and network allow timing = \"{}\"; the inventory has \"{}\"",
                name(fastest),
                name(wanted)
            ),
        }),
        slower => {
            let allowed =
                slower.map_or_else(|| "no timing preset".to_owned(), |slower| format!("\"{}\" at most", name(slower)));
            let text = format!(
                "timing = \"{}\" is too fast for these disks and this network: they allow {allowed}",
                name(wanted)
            );
            reporter.say(&Event::Remark { text });
        }
    }
    fit
}

async fn gather(blueprint: &Blueprint, remotes: &[Remote<'_>], reporter: &Reporter) -> Option<BTreeMap<String, Facts>> {
    let answers = remotes.iter().map(|remote| async move {
        let step = "inspect the host";
        let probes = blueprint.probes(remote.host).map_err(|error| remote.failure(step, error.to_string()))?;
        let facts = facts::gather(&remote.session, &probes).await.map_err(|error| match error {
            facts::FactsError::Ssh(error @ SshError::NoSudo { .. }) => remote.broken("become root", &error),
            facts::FactsError::Ssh(error) => remote.broken(step, &error),
            cut @ facts::FactsError::Cut { .. } => remote.failure(step, cut.to_string()),
        })?;
        reporter.say(&Event::Gathered { host: remote.name() });
        Ok((remote.name(), facts))
    });
    all(join_all(answers).await, reporter).map(|facts| facts.into_iter().collect())
}

/// How a user goes on.
fn next_steps(blueprint: &Blueprint, facts: &BTreeMap<String, Facts>) -> Vec<String> {
    let cluster = &blueprint.cluster;
    if cluster.hosts.is_empty() {
        return Vec::new();
    }
    let secrets = blueprint.secrets.path().display();
    let mut lines = vec![String::new()];
    let balancer = cluster.with(Role::Haproxy).next();
    if let Some(database) = cluster.databases.first() {
        let (owner, name) = (&database.owner, &database.name);
        // A client that is given all addresses goes on when one of them is gone.
        let all = |role: Role, port: u16| -> String {
            let ends: Vec<String> = cluster.with(role).map(|host| host.endpoint(port)).collect();
            ends.join(",")
        };
        if balancer.is_some() {
            let (write, read) = (cluster.haproxy.port, cluster.haproxy.read_port);
            for (what, port) in [("Connect  ", write), ("Read only", read)] {
                let ends = all(Role::Haproxy, port);
                lines.push(format!("  {what}    postgresql://{owner}@{ends}/{name}"));
            }
        } else {
            let ends = all(Role::Postgres, cluster.port);
            lines.push(format!("  Connect      postgresql://{owner}@{ends}/{name}?target_session_attrs=read-write"));
        }
        lines.push(format!("  Password     {} in {secrets}", owner_key(owner)));
    }
    if let Some(balancer) = balancer {
        lines.push(format!(
            "  Statistics   {}://{}/ (user admin, haproxy_stats_password in {secrets})",
            if has_stats_tls(cluster, facts) { "https" } else { "http" },
            balancer.endpoint(cluster.haproxy.stats_port)
        ));
    }
    if let Some(member) = cluster.with(Role::Postgres).next() {
        let login = format!("ssh {}@{}", member.ssh.user, member.address);
        lines.push(format!("  Members      {login} sudo pghactl list"));
        lines.push(format!("  Agent        {login} systemctl status pgha-agent"));
    }
    lines
}
