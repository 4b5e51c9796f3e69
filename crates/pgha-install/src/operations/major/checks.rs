//! What must hold before an upgrade changes anything.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use pgha_client::Client;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::model::Cluster;

use super::agents::{DIAGNOSE, UpgradeAgents, primary};
use super::backups;
use super::command::run_statement;
use super::selection::{Reserve, Selection, Standby};
use crate::engine::apply::HEALTH_BEFORE;
use crate::engine::behavior::{Comparison, Kind, Manager};
use crate::engine::gates::{CopyProgress, await_healthy, await_member, check_archiver, member_findings};
use crate::engine::outcome::Outcome;
use crate::engine::restore_command::read_copies;
use crate::engine::stages::{self, Hosts};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::output::event::{Failure, refusal};
use crate::resource::ChangeKind;
use crate::roles::postgres::has_current_passwords;
use crate::roles::postgres::names::{AGENT_BINARY, AGENT_UNIT, GUARD_BINARY, GUARD_UNIT, PGHACTL, REHEARSAL_UNIT};
use crate::roles::{Blueprint, changes_timing, pgbackrest};

const APPLY_FIRST: &str =
    "run `pgha-install INVENTORY` with the cluster's current `postgres` and packages in the inventory first";
const OLDER: &str = "its pgha programs are not those of this installer";

/// For every goal: the hosts know major upgrades, and `agent.toml` can be written without a pause or a rotation.
pub(crate) fn require_installation(hosts: &Hosts<'_>, all: &BTreeMap<String, Facts>) -> Result<(), Outcome> {
    let blueprint = hosts.blueprint;
    if blueprint.cluster.has_site() {
        let hint = "destroy the standby cluster, run the primary site with --unpair, upgrade it, and install the standby \
            cluster again (docs/guides/sites.md)";
        return Err(hosts.fail(refusal("the cluster has a second site, or is a standby cluster", hint)));
    }
    let refusals = blueprint.reachable(all).into_iter().filter_map(|(host, facts)| {
        let is_member = hosts.members().any(|it| it.host.name == host.name);
        let (cause, hint) = match Manifest::of(facts) {
            None => ("the host is not installed", APPLY_FIRST),
            // The preflight checks explain another secrets file.
            Some(it) if !is_member || it.installation != blueprint.secrets.installation() => return None,
            Some(it) if !it.has_file(&format!("/etc/systemd/system/{REHEARSAL_UNIT}")) => (OLDER, APPLY_FIRST),
            Some(_) if changes_timing(blueprint, facts) || !has_current_passwords(blueprint, facts) => {
                ("its timing or its passwords would change too", "make that change before or after the upgrade")
            }
            Some(_) => return None,
        };
        Some(Failure { host: Some(host.name.to_string()), ..refusal(cause, hint) })
    });
    hosts.require_none(refusals.collect())
}

/// For a new attempt from the version `running`.
pub(crate) async fn require_ready(
    agents: &mut UpgradeAgents<'_>,
    all: &BTreeMap<String, Facts>,
    running: PgVersion,
) -> Result<(), Outcome> {
    let hosts = agents.hosts;
    let mut refusals = other_changes(hosts, all)?;
    let absent = hosts.blueprint.cluster.hosts.iter().filter(|host| !all.contains_key(host.name.as_str()));
    refusals.extend(
        absent.map(|host| refusal(format!("{} is unreachable", host.name), "bring it back, or remove it first")),
    );
    refusals.extend(hosts.members().filter(|it| it.host.tags.is_delayed()).map(|it| {
        let cause = format!("{} is a delayed standby, whose past state the new version cannot keep", it.name());
        refusal(
            cause,
            "remove its `delay` and apply the inventory with the current version; set it again after the upgrade",
        )
    }));
    if all.values().any(|it| it.paused) {
        refusals.push(refusal("the cluster is paused", "run `pghactl resume`"));
    }
    let restore = agents.ask_any(Client::restore_status).await.map_err(|it| hosts.fail(it))?;
    if restore.is_some_and(|it| !it.phase.is_over()) {
        refusals.push(refusal("a restore is in progress", "complete it with `pgha-install restore` first"));
    }
    for remote in hosts.members() {
        if read_copies(remote).await.is_some_and(|it| it.requested().is_some()) {
            let hint = "remove it with `pgha-install restore INVENTORY --remove-copy`";
            refusals.push(refusal(format!("{} has a side copy", remote.name()), hint));
        }
    }
    hosts.require_none(refusals)?;
    Box::pin(require_archive(hosts, running)).await.map_err(|it| hosts.fail(it))
}

/// The changes of the inventory or the programs that must not be part of the upgrade.
fn other_changes(hosts: &Hosts<'_>, all: &BTreeMap<String, Facts>) -> Result<Vec<Failure>, Outcome> {
    let refusals = stages::plan(hosts, all)?.hosts.into_iter().filter_map(|plan| {
        let cause = plan.items.iter().find_map(|item| match item.id.split_once(' ')? {
            ("file", AGENT_BINARY | GUARD_BINARY | PGHACTL) => Some(OLDER.to_owned()),
            ("unit", AGENT_UNIT | GUARD_UNIT | pgbackrest::names::UNIT | pgbackrest::names::COLLECTOR) => None,
            _ => (item.change.kind == ChangeKind::Restart)
                .then(|| format!("another change is pending: {}", item.change.summary)),
        })?;
        Some(Failure { host: Some(plan.host), ..refusal(cause, APPLY_FIRST) })
    });
    Ok(refusals.collect())
}

async fn require_archive(hosts: &Hosts<'_>, running: PgVersion) -> Result<(), Failure> {
    let primary = primary(hosts).await?;
    if !hosts.options.read_only {
        check_archiver(primary, &Cluster { version: running, ..hosts.blueprint.cluster.clone() }, true).await?;
    } else if let Some(finding) = member_findings(primary).await?.into_iter().find(|it| it.code == "archiving_fails") {
        return Err(refusal(finding.text, finding.advice));
    }
    backups::require(hosts).await
}

/// The primary as it runs, against each member with the new version.
pub(crate) async fn comparison<'a>(hosts: &'a Hosts<'a>) -> Result<Comparison<'a>, Outcome> {
    let Blueprint { cluster, secrets, .. } = hosts.blueprint;
    let (manager, old) = (Manager::Pgha { cluster, secrets }, primary(hosts).await.map_err(|it| hosts.fail(it))?);
    let new = hosts.members().map(|remote| (remote, manager)).collect();
    Ok(Comparison { kind: Kind::MajorUpgrade, cluster, old: (old, manager), new })
}

/// Requires healthy members, and gives each its part.
pub(crate) async fn select(agents: &mut UpgradeAgents<'_>, choice: &Reserve) -> Result<Selection, Failure> {
    use pgha_core::wire::rest::ViewRole::{QuorumStandby, SyncStandby};
    const STEP: &str = "check the member";
    let (hosts, progress) = (agents.hosts, CopyProgress::default());
    let port = hosts.blueprint.cluster.port;
    let delays = hosts.members().map(async |remote| {
        await_member(remote, port, false, &progress, |why| hosts.report_wait(remote, STEP, why)).await?;
        Ok::<_, Failure>((
            remote.host,
            run_statement(remote, STEP, port, "SHOW recovery_min_apply_delay").await? != "0",
        ))
    });
    let (mut delays, primary) = (try_join_all(delays).await?, primary(hosts).await?);
    delays.retain(|(host, _)| host.name != primary.host.name);
    // A delayed standby never passes this gate. The primary checks the lag of the others again before it stops.
    if delays.iter().all(|(_, is_delayed)| !is_delayed) {
        let healthy = await_healthy(primary, &[], HEALTH_BEFORE, Duration::ZERO).await;
        healthy.map_err(|it| refusal(it.cause, DIAGNOSE))?;
    }
    let (view, config) = (agents.ask_any(Client::cluster).await?, agents.ask_any(Client::config).await?);
    if let Some(unlisted) = view.members.iter().find(|it| hosts.members().all(|remote| remote.name() != it.name)) {
        return Err(refusal(
            format!("the member {} is not in the inventory", unlisted.name),
            "add it, or remove it first",
        ));
    }
    let standbys = delays.into_iter().map(|(host, is_delayed)| {
        let is_synchronous =
            view.member(host.name.as_str()).is_some_and(|it| matches!(it.role, SyncStandby | QuorumStandby));
        Standby { host, is_synchronous, is_delayed }
    });
    let is_strict = config.settings().is_strict();
    Selection::choose(primary.host, &standbys.collect::<Vec<_>>(), choice, is_strict)
}
