//! The systemd units of a member, and the changes that restart or reload them.

use std::path::Path;
use std::time::Duration;

use pgha_inventory::model::Archive;

use super::authentication::{client_ca, ldap};
use super::installed::{member_has_moved, member_has_returned};
use super::names::{
    AGENT_BINARY, AGENT_CERTIFICATE, AGENT_UNIT, CONFIG, GUARD_BINARY, GUARD_UNIT, POSTGRES_UNIT, REHEARSAL_UNIT,
    SECRETS, VARIABLES, ZOOKEEPER_CLIENT_CERTIFICATE,
};
use super::restarts::{FIXED, changes_parameters, fixed_part, outdated_start};
use super::tls::{TlsFiles, postgres_files};
use super::{agent_config, hba, in_place, upgrade_state};
use crate::host::scripts::EMPTY_ARCHIVE;
use crate::resource::{Command, File, Unit};
use crate::roles::base::logging;
use crate::roles::blueprint::HostContext;
use crate::roles::site;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::{RenderError, Template};

static AGENT_SERVICE: Template =
    Template::new(AGENT_UNIT, include_str!("../../../../../units/systemd/system/pgha-agent.service"));
static POSTGRES_SERVICE: Template =
    Template::new(POSTGRES_UNIT, include_str!("../../../../../units/systemd/system/pgha-postgres.service"));
static REHEARSAL_SERVICE: Template = Template::new(
    "pgha-upgrade-rehearsal.service",
    include_str!("../../../../../units/systemd/system/pgha-upgrade-rehearsal.service"),
);
static AGENT_ARCHIVE_CONF: Template =
    Template::new("pgha-agent-archive.conf", include_str!("../../../templates/pgha-agent-archive.conf.tera"));
static PLACES_CONF: Template =
    Template::new("pgha-places.conf", include_str!("../../../templates/pgha-places.conf.tera"));

/// Lets the agent write to a directory archive.
const DROP_IN: &str = "/etc/systemd/system/pgha-agent.service.d/archive.conf";
/// Lets the agent write to directories outside the data directory.
const PLACES: &str = "/etc/systemd/system/pgha-agent.service.d/places.conf";

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let (cluster, platform) = (context.cluster, context.host.platform());
    let paths = serde_json::json!({
        "version": cluster.version,
        "bin_dir": cluster.bin_dir(context.host),
        "data_dir": cluster.data_dir(context.host),
        "platform": platform,
    });
    for (name, text) in [
        (AGENT_UNIT, AGENT_SERVICE.render(&paths)?),
        (GUARD_UNIT, include_str!("../../../../../units/systemd/system/pgha-guard.service").to_owned()),
        (POSTGRES_UNIT, POSTGRES_SERVICE.render(&paths)?),
        (REHEARSAL_UNIT, REHEARSAL_SERVICE.render_for(context.host.platform())?),
    ] {
        steps.file(File::public(format!("/etc/systemd/system/{name}"), text));
    }
    let mut inputs = vec![AGENT_BINARY, VARIABLES];
    if let Archive::Directory { path } = &context.cluster.archive {
        let path = path.display().to_string();
        steps.directory("/etc/systemd/system/pgha-agent.service.d", 0o755, "root", "root");
        steps.file(File::public(DROP_IN, AGENT_ARCHIVE_CONF.render(&serde_json::json!({ "archive_path": path }))?));
        if cluster.adopt.is_some() {
            let (script, is_new) = (EMPTY_ARCHIVE.command([&path]), site::is_new(context.all));
            steps.user(Command::new("empty-archive", "check that the archive has no WAL", script, move |_, _| is_new));
        }
        steps.directory(&path, 0o700, "postgres", "postgres");
        inputs.push(DROP_IN);
    }
    // A clone is created next to the real data directory. The drop-in exists even if it is empty, in case it had entries before.
    let data_dir = context.facts.data_dir.as_ref().and_then(|dir| Path::new(&dir.path).parent()?.to_str());
    let elsewhere = data_dir.filter(|dir| !Path::new(dir).starts_with(platform.data_root));
    let named = context.cluster.tablespaces.iter().chain(&context.cluster.wal_dir).map(String::as_str);
    let places: Vec<&str> = named.chain(elsewhere).collect();
    let text = with_former_places(context, PLACES_CONF.render(&serde_json::json!({ "places": places }))?);
    for unit in [AGENT_UNIT, POSTGRES_UNIT, REHEARSAL_UNIT] {
        steps.directory(&format!("/etc/systemd/system/{unit}.d"), 0o755, "root", "root");
        steps.file(File::public(format!("/etc/systemd/system/{unit}.d/places.conf"), text.clone()));
    }
    inputs.push(PLACES);
    in_place::add(context, steps);
    let config = agent_config::render(context)?;
    let fixed = fixed_part(&config);
    // An operator has edited the file, and may have restarted the units with it.
    let has = context.facts.files.get(CONFIG).and_then(|file| file.text.as_ref()).map(|text| fixed_part(text));
    let edited =
        has.is_some_and(|has| has != fixed).then_some("/etc/pgha/agent.toml differs from the expected configuration");
    let guard = Unit::new(GUARD_UNIT).restart_on([GUARD_BINARY]).restart_on_part(FIXED, &fixed).restart_because(edited);
    steps.add(Phase::Services, guard);
    let mut unit = Unit::new(AGENT_UNIT)
        .restart_on(inputs)
        .restart_on_part(FIXED, fixed)
        .restart_because(edited.or(outdated_start(context)))
        .reload_on([CONFIG, SECRETS])
        .rolling_reload(changes_parameters(context.facts, &config));
    let own = [AGENT_CERTIFICATE, ZOOKEEPER_CLIENT_CERTIFICATE].map(|kind| TlsFiles::of(kind, true));
    for TlsFiles { authority, file, .. } in own.into_iter().chain(postgres_files(context)) {
        unit = unit.reload_on([authority.to_owned(), file]);
    }
    let for_logins = client_ca::files(context).into_iter().chain(ldap::files(context.blueprint));
    unit = unit.reload_on(for_logins.map(|(path, _)| path));
    if context.facts.is_primary() {
        let how = "the cluster fails over if its agent is not back from a restart before the lease expires";
        unit = unit.restart_impact(format!("it is the primary: {how}{}", hba::changes(context)));
    }
    let has_moved = member_has_moved(context.host, context.facts);
    if (has_moved || member_has_returned(context.cluster, context.host, context.all)) && context.facts.runs(AGENT_UNIT)
    {
        // It cannot stream yet, and would fail the health checks between the other hosts.
        let summary = "stop the member until the others admit its address";
        unit = unit.restart_because(Some("it is stopped first"));
        let stop = Command::new("stop-moved-member", summary, format!("systemctl stop {AGENT_UNIT}"), |_, _| true);
        steps.add(Phase::Prepare, stop.timeout(Duration::from_secs(300)));
    }
    steps.add(Phase::Agents, unit);
    steps.add(Phase::Cluster, apply_log_settings());
    Ok(())
}

/// Until a major upgrade is finished, the other version's data directory must stay writable.
fn with_former_places(context: &HostContext<'_>, text: String) -> String {
    let installed = upgrade_state::of(context.facts).and_then(|_| context.facts.files.get(PLACES)?.text.as_deref());
    let former = installed.unwrap_or_default().lines().filter(|line| line.starts_with("ReadWritePaths="));
    former.fold(text, |text, line| if text.lines().any(|it| it == line) { text } else { format!("{text}{line}\n") })
}

/// systemd passes a unit's rate limit to journald whenever it runs one of the unit's commands, so no restart is needed.
fn apply_log_settings() -> Command {
    let script = format!("! systemctl is-active --quiet {POSTGRES_UNIT} || systemctl reload {POSTGRES_UNIT}");
    let reload =
        Command::new("log-settings", "reload PostgreSQL to lift journald's rate limit", script, |facts, before| {
            facts.runs(POSTGRES_UNIT) && before.changed.contains(&format!("file {}", logging::DROP_IN))
        });
    reload.unit(POSTGRES_UNIT)
}
