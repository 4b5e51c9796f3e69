//! Retires the old ensemble: on the survivors, which is a recovery's point of no return, and on lost hosts that return.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use jiff::Timestamp;
use pgha_inventory::model::{Archive, Host};

use super::assessment::{are_standby_site, latest_config, loss, needless};
use super::rebuild::checked_plan;
use super::survey::{self, STEP, UNDERWAY};
use crate::engine::apply::apply_change;
use crate::engine::outcome::Outcome;
use crate::engine::removal;
use crate::engine::stages::{self, Hosts};
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::host::files;
use crate::host::lost_hosts::{self, LostHosts};
use crate::host::manifest::Manifest;
use crate::host::operation::{Access, Operation, WriteFile};
use crate::host::remote::Remote;
use crate::output::event::{Event, Failure};
use crate::resource::{Change, ChangeKind};
use crate::roles::cluster_settings::strict;
use crate::roles::only_copies;
use crate::roles::zookeeper::retirement;

const RETIRE: &str = "set the old ZooKeeper data aside";

/// Checks and confirms the recovery, and retires the survivors' servers. `answering` are the `lost` hosts that SSH reaches.
pub(crate) async fn retire_ensemble(
    hosts: &Hosts<'_>,
    lost: &[Host],
    answering: &[&Host],
    candidate: Option<&str>,
    keeps_backups: bool,
    confirm: &dyn Fn(&[String]) -> bool,
) -> Result<Outcome, Outcome> {
    let _locks = stages::lock(hosts).await?;
    let (cluster, mut all) = (&hosts.blueprint.cluster, survey::gather(hosts).await?);
    let names = lost.iter().map(|host| host.name.as_str()).collect::<Vec<_>>().join(", ");
    if is_underway(hosts, &all, lost, &names).await {
        return Ok(Outcome::Done(0));
    }
    hosts.require_none(refusals(hosts, &all, lost, answering).await)?;
    // Moving the role `archive` can also move the second repository, which may be the only one that has survived.
    if keeps_backups {
        stages::require_other_copies(hosts, &all).await?;
    }
    let mut dangers = consequences(hosts, &all, lost, &names, candidate).await?;
    all.values_mut().for_each(retirement::anticipate);
    let mut plan = checked_plan(hosts, &all)?;
    if hosts.options.read_only {
        stages::show_plan(hosts, &all, &mut plan).await?;
    }
    dangers.extend(plan.dangers(all.values().any(Facts::is_primary)));
    if !hosts.reporter.suspend(|| confirm(&dangers)) {
        return Err(Outcome::Declined);
    }

    // The prompt may have been open for long.
    hosts.require_none(refusals(hosts, &stages::gather(hosts).await?, lost, &[]).await)?;
    hosts.blueprint.pki.replace_ensemble_ca(cluster).map_err(|error| {
        let step = "replace ZooKeeper's CA".to_owned();
        hosts.fail(Failure { host: None, step, cause: error.to_string(), hint: None })
    })?;
    let mut record = LostHosts::of(&all);
    record.add(lost, Timestamp::now());
    let installed = || hosts.remotes.iter().filter(|remote| all.get(&remote.name()).and_then(Manifest::of).is_some());
    hosts.require_all(join_all(installed().map(|remote| write(remote, lost_hosts::PATH, record.text()))).await)?;
    let command = retirement::command();
    let retired = hosts.remotes.iter().map(|it| hosts.timed_step(it, RETIRE, it.run_checked(RETIRE, &command)));
    hosts.require_all(join_all(retired).await)?;
    hosts.require_all(join_all(installed().map(|remote| write(remote, UNDERWAY, names.clone()))).await)?;
    Ok(Outcome::Done(hosts.remotes.len()))
}

/// Whether an interrupted run has completed this step, so that a quorum is the new ensemble's.
async fn is_underway(hosts: &Hosts<'_>, all: &BTreeMap<String, Facts>, lost: &[Host], names: &str) -> bool {
    let votes = |host: &Host| all.values().any(|facts| facts.stored_voters.number_at(&host.cluster_address).is_some());
    let paths = [UNDERWAY];
    let read = join_all(hosts.remotes.iter().map(|remote| files::read(&remote.session, &paths))).await;
    let mut markers = read.iter().flatten().filter_map(|files| files.get(UNDERWAY));
    !lost.iter().any(votes) && markers.any(|marker| marker.as_slice() == names.as_bytes())
}

async fn refusals(
    hosts: &Hosts<'_>,
    all: &BTreeMap<String, Facts>,
    lost: &[Host],
    answering: &[&Host],
) -> Vec<Failure> {
    let port = hosts.blueprint.cluster.port;
    hosts.reporter.report(&Event::Waiting { what: "any answer of the lost hosts to the survivors".to_owned() });
    let probes =
        hosts.remotes.iter().flat_map(|remote| lost.iter().map(move |host| survey::require_silent(remote, host, port)));
    let mut failures: Vec<Failure> = join_all(probes).await.into_iter().filter_map(Result::err).collect();
    failures.extend(answering.iter().map(|host| survey::still_answers(host, "over SSH")));
    let hint =
        "no recovery is needed: start any stopped server, and use `pgha-install replace` or `remove` for lost hosts";
    failures.extend(needless(all).map(|cause| Failure {
        host: None,
        step: STEP.to_owned(),
        cause,
        hint: Some(hint.to_owned()),
    }));
    failures
}

/// Reports the survivors' positions and what the operator must accept, and returns the latter.
async fn consequences(
    hosts: &Hosts<'_>,
    all: &BTreeMap<String, Facts>,
    lost: &[Host],
    names: &str,
    candidate: Option<&str>,
) -> Result<Vec<String>, Outcome> {
    let members = || hosts.members();
    let survivors = hosts.require_all(join_all(members().map(|member| survey::survivor(member, all))).await)?;
    for survivor in &survivors {
        hosts.remark(survivor.to_string());
    }
    // A listing would only wait for the lost hosts.
    let is_archive_lost = only_copies::are_all_on(lost, all);
    let archived = match members().next().filter(|_| !is_archive_lost) {
        Some(member) => survey::archive(hosts, member).await,
        None => None,
    };
    let mut dangers = vec![
        loss(&survivors, archived, candidate),
        format!("{names} must be powered off: lost hosts that run and cannot reach a survivor elect a second primary"),
        "ZooKeeper gets a new, empty ensemble and new certificates; this cannot be undone. Clients keep their ca.crt"
            .to_owned(),
    ];
    if is_archive_lost {
        dangers.push(
            "ALL BACKUPS AND ARCHIVED WAL ARE ON THE LOST HOSTS: point-in-time recovery starts over with the next backup"
                .to_owned(),
        );
    }
    if hosts.blueprint.cluster.adoption_to_new_hosts().is_some() && !are_standby_site(&survivors) {
        dangers.push(
            "the source must have no primary: survivors that missed `adopt --back` start a second one".to_owned(),
        );
    }
    let config = latest_config(&survivors).filter(|config| config.settings().is_strict());
    if config.is_some_and(|config| strict::ends(&hosts.blueprint.cluster, config)) {
        dangers
            .push("strict mode ends until there are three members: commits may be stored on one host only".to_owned());
    } else if config.is_some() && survivors.len() == 1 {
        dangers.push(
            "strict mode stays on: commits wait until you add a standby or run `pghactl continue-alone`".to_owned(),
        );
    }
    match &hosts.blueprint.cluster.archive {
        Archive::Pgbackrest { backups } if backups.s3().is_none() => {}
        Archive::Pgbackrest { .. } => dangers.push("the lost hosts have the S3 key: replace and revoke it".to_owned()),
        Archive::Directory { path } => dangers.push(format!("revoke the lost hosts' access to {}", path.display())),
    }
    for danger in &dangers {
        hosts.remark(danger);
    }
    Ok(dangers)
}

async fn write(remote: &Remote<'_>, path: &str, text: String) -> Result<(), Failure> {
    let (content, access) = (Content::new(text.into_bytes()), Access::new(0o644, "root", "root"));
    let file = WriteFile { path: path.to_owned(), content, access, check: None, keep_old: false };
    apply_change(remote, &Change::new(ChangeKind::Update, Operation::WriteFile(file)), |_| {}).await
}

/// Uninstalls those of `names` that have returned, so that a run can add them as new hosts. PostgreSQL's data stays.
pub(crate) async fn uninstall_returned(
    hosts: &Hosts<'_>,
    names: &[String],
    keeps_backups: bool,
    confirm: &dyn Fn(&[String]) -> bool,
) -> Result<Outcome, Outcome> {
    let _locks = stages::lock(hosts).await?;
    let all = stages::gather_reachable(hosts).await?;
    hosts.require_none(stages::outdated_inventory(hosts.blueprint, hosts.options, &all).into_iter().collect())?;
    let (lost, mut returned, mut dangers) = (LostHosts::of(&all), Vec::new(), Vec::new());
    for name in names {
        // An unreachable host has been reported.
        let remote = hosts.remotes.iter().find(|remote| remote.name() == *name);
        let (remote, facts) = remote.zip(all.get(name)).ok_or(Outcome::Failed)?;
        let is_ours = Manifest::of(facts).is_some_and(|it| it.installation == hosts.blueprint.secrets.installation());
        if is_ours && lost.has_returned(name, facts) {
            let danger =
                format!("{name} will be reinstalled: transactions that only it has are discarded when it rejoins");
            hosts.remark(&danger);
            dangers.push(danger);
            returned.push((remote, removal::changes(&hosts.blueprint.cluster, remote.host, facts, false)));
        }
    }
    // The run that adds them would refuse only after they are uninstalled.
    if !returned.is_empty() && keeps_backups {
        let mut others = all.clone();
        others.retain(|name, _| !names.contains(name));
        stages::require_other_copies(hosts, &others).await?;
    }
    if !returned.is_empty() && hosts.options.read_only {
        return Err(Outcome::Planned(returned.len()));
    }
    if !returned.is_empty() && !hosts.reporter.suspend(|| confirm(&dangers)) {
        return Err(Outcome::Declined);
    }
    let uninstalled = returned.iter().map(|(remote, changes)| {
        hosts.timed_step(remote, "remove the installation from before the recovery", async move {
            remote.run_checked(RETIRE, &retirement::command()).await?;
            for (_, _, change) in changes {
                apply_change(remote, change, |_| {}).await?;
            }
            Ok::<(), Failure>(())
        })
    });
    hosts.require_all(join_all(uninstalled).await)?;
    Ok(Outcome::Done(returned.len()))
}
