//! A member: Postgres, its agent, its guard, and the watchdog under them.

pub(crate) mod hba;
pub(crate) mod parameters;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use pgha_core::config::{Clear, Config, Postgres, Secrets, VerifyClient, WatchdogMode};
use pgha_core::lease::timing::Profile;
use pgha_core::postgres::parameters::Catalog;
use pgha_core::wire::MemberTags;
use serde::Serialize;

use super::blueprint::HostContext;
use super::certificates::{
    AUTHORITY, Certificates, ENSEMBLE_AUTHORITY, TLS, allowlist, answers_in_clear, certificates, own_certificate,
};
use super::installed::{CONFIG, UNIT, had};
use super::steps::{Phase, StepBuilder};
use crate::credentials::pki::{Authority, Pair, Use};
use crate::engine::defaults;
use crate::engine::legacy::{LegacyAccess, is_format_1};
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::inventory::model::{Archive, REST_PORT, ZOOKEEPER_PORT, ZOOKEEPER_TLS_PORT};
use crate::inventory::{Role, Synchronous};
use crate::resource::{Command, File, Mask, Unit};
use crate::roles::templates::RenderError;

/// The guard's unit.
pub(crate) const GUARD: &str = "pgha-guard.service";
/// Postgres' unit; started by the agent alone.
pub(crate) const POSTGRES: &str = "pgha-postgres.service";

/// Its passwords.
pub(crate) const SECRETS: &str = "/etc/pgha/secrets.toml";
/// What it has until the host is switched off: its lease, and passwords for walreceiver.
pub(crate) const RUN: &str = "/run/pgha";
/// What it keeps: the WAL that nobody else has, its journal.
pub(super) const STATE: &str = "/var/lib/pgha";
const AGENT: &str = "/usr/local/bin/pgha-agent";
const GUARD_PROGRAM: &str = "/usr/local/bin/pgha-guard";
/// The command line, on every host with a member.
pub(crate) const PGHACTL: &str = "/usr/local/bin/pghactl";
const DROP_IN: &str = "/etc/systemd/system/pgha-agent.service.d/archive.conf";
/// Directories outside of the data directory.
const PLACES: &str = "/etc/systemd/system/pgha-agent.service.d/places.conf";
const UDEV: &str = "/etc/udev/rules.d/60-pgha-watchdog.rules";
/// Loads `softdog` at boot if there is no other watchdog.
const WATCHDOG_UNIT: &str = "pgha-watchdog.service";
const KIB_PER_MIB: u64 = 1024;

#[derive(Serialize)]
struct Values<'a> {
    cluster: &'a str,
    name: &'a str,
    zookeeper: Vec<String>,
    profile: Profile,
    rest_listen: String,
    rest_advertise: String,
    clear: Clear,
    verify_client: VerifyClient,
    allowlist: Vec<String>,
    bin_dir: String,
    data_dir: String,
    wal_dir: Option<&'a str>,
    tablespaces: &'a [String],
    listen: &'a str,
    port: u16,
    advertise: String,
    replication_networks: Vec<String>,
    hba: Vec<String>,
    /// Of the agent, for others.
    own_tls: Option<Certificates>,
    /// Of the agent, for ZooKeeper.
    ensemble_tls: Option<Certificates>,
    /// Of its Postgres.
    tls: Option<Certificates>,
    defaults: Vec<Setting>,
    parameters: Vec<Setting>,
    stanza: Option<&'a str>,
    archive_path: Option<String>,
    watchdog: WatchdogMode,
    watchdog_device: &'a str,
    tags: Vec<Setting>,
    bootstrap: First,
}

/// First values of the cluster-wide settings. A host that has some keeps them: they say nothing any more, and are no reason to restart
/// an agent.
#[derive(Serialize)]
struct First {
    synchronous: String,
    synchronous_strict: bool,
    failsafe: bool,
    parameters: Vec<Setting>,
}

#[derive(Serialize)]
struct Setting {
    name: String,
    value: String,
}

#[derive(Serialize)]
struct SecretValues<'a> {
    superuser_password: &'a str,
    replication_password: &'a str,
    rewind_password: &'a str,
    rest_username: &'a str,
    rest_password: &'a str,
}

/// Adds it.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    packages(context, steps);
    steps.directory(STATE, 0o700, "postgres", "postgres");
    steps.directory(RUN, 0o750, "postgres", "postgres");
    steps.directory(&format!("/var/lib/postgresql/{}", context.cluster.version), 0o755, "postgres", "postgres");
    steps.file(File::public("/etc/tmpfiles.d/pgha.conf", include_str!("../../../../../units/tmpfiles.d/pgha.conf")));
    steps.file(
        File::public(
            "/etc/polkit-1/rules.d/50-pgha.rules",
            include_str!("../../../../../units/polkit-1/rules.d/50-pgha.rules"),
        )
        // polkitd reads its rules as a user of its own.
        .owned(0o644, "root", "root"),
    );
    places(context, steps);
    watchdog(context, steps);
    // The guard first: what a run leaves that is broken off has one. And what this host cannot run replaces nothing.
    let programs = &context.blueprint.programs;
    for (path, program) in [(GUARD_PROGRAM, &programs.guard), (AGENT, &programs.agent), (PGHACTL, &programs.pghactl)] {
        steps.file(File::program(path, program.clone()).checked_by("\"$new\" --version >/dev/null"));
    }
    configuration(context, steps)?;
    units(context, steps)
}

fn packages(context: &HostContext<'_>, steps: &mut StepBuilder) {
    // Before the package: its first act would be a cluster of its own.
    steps.first(crate::resource::Directory::new("/etc/postgresql-common/createcluster.d", 0o755, "root", "root"));
    steps.first(File::public(
        "/etc/postgresql-common/createcluster.d/pgha.conf",
        include_str!("../../../../../units/postgresql-common/createcluster.d/pgha.conf"),
    ));
    // Somebody else's cluster, on another port, goes on.
    if context.facts.clusters.is_empty() {
        steps.first(Mask("postgresql.service"));
        steps.first(Mask("postgresql@.service"));
    }
    steps.packages(&["postgresql-15", "locales", "polkitd"]);
    steps.packages(&context.cluster.packages);
    locales(&context.cluster.locales, steps);
}

fn locales(wanted: &[String], steps: &mut StepBuilder) {
    // A modifier comes behind the character set, in the name and not in the list: `de_DE.ISO-8859-15@euro`.
    // `locale -a` prints `utf8`, which is not the name of a character map.
    let set = |locale: &str| {
        let set = locale.split(['.', '@']).nth(1).filter(|set| !set.eq_ignore_ascii_case("utf8"));
        set.unwrap_or("UTF-8").to_ascii_uppercase()
    };
    let lines: Vec<String> = wanted.iter().map(|locale| format!("'{locale} {}'", set(locale))).collect();
    // As `locale -a` has them.
    let names: Vec<String> = wanted.iter().map(|locale| locale.to_ascii_lowercase().replace('-', "")).collect();
    steps.user(Command::new(
        "locale",
        format!("generate the locales {}", wanted.join(", ")),
        format!(
            "set -eu; for line in {}; do grep -qxF \"$line\" /etc/locale.gen 2>/dev/null || echo \"$line\" >>/etc/locale.gen; \
             done; locale-gen {}",
            lines.join(" "),
            wanted.join(" ")
        ),
        move |facts, _before| names.iter().any(|name| !facts.locales.contains(name)),
    ));
}

/// Where data lies outside of the data directory, and a file system that is mounted on that: as `mkfs` makes it, it is root's.
fn places(context: &HostContext<'_>, steps: &mut StepBuilder) {
    for path in context.cluster.tablespaces.iter().chain(&context.cluster.wal_dir) {
        steps.directory(path, 0o700, "postgres", "postgres");
    }
    let data_dir = context.cluster.data_dir();
    steps.add(
        Phase::Prepare,
        Command::new(
            "data-directory",
            format!("make postgres the owner of the file system mounted on {data_dir}"),
            format!("set -eu; chown postgres:postgres {data_dir}/.; chmod 700 {data_dir}/."),
            |facts, _before| {
                let owner = facts.data_dir.as_ref().map(|dir| dir.mount_owner.as_str());
                owner.is_some_and(|owner| !owner.is_empty() && owner != "postgres")
            },
        ),
    );
}

fn watchdog(context: &HostContext<'_>, steps: &mut StepBuilder) {
    if context.cluster.watchdog == WatchdogMode::Off {
        return;
    }
    steps.file(File::public(UDEV, include_str!("../../../../../units/udev/rules.d/60-pgha-watchdog.rules")));
    steps.add(
        Phase::Prepare,
        Command::new(
            "softdog",
            "load the softdog module (the host has no hardware watchdog)",
            "modprobe softdog",
            |facts, _before| facts.container.is_none() && facts.softdog && facts.watchdogs.is_empty(),
        ),
    );
    steps.add(
        Phase::Prepare,
        Command::new(
            "watchdog",
            "grant the agent access to the watchdog",
            "set -eu; udevadm control --reload; udevadm trigger --action=change --sysname-match='watchdog*'; udevadm settle",
            |facts, before| {
                let closed = facts.watchdogs.values().any(|group| group != "postgres");
                facts.container.is_none() && (closed || before.changed.contains("command softdog"))
            },
        ),
    );
    if context.facts.container.is_none() {
        let text = include_str!("../../../../../units/systemd/system/pgha-watchdog.service");
        steps.file(File::public(format!("/etc/systemd/system/{WATCHDOG_UNIT}"), text));
        steps.add(Phase::Services, Unit::new(WATCHDOG_UNIT));
    }
}

fn configuration(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let templates = &context.blueprint.templates;
    let keep = &context.blueprint.secrets;
    let secrets = templates.render(
        "secrets.toml",
        &SecretValues {
            superuser_password: keep.get("superuser_password"),
            replication_password: keep.get("replication_password"),
            rewind_password: keep.get("rewind_password"),
            rest_username: keep.get("rest_username"),
            rest_password: keep.get("rest_password"),
        },
    )?;
    let config = agent_config(context)?;
    let wrong = |name, why: pgha_core::config::ConfigError| RenderError { name, why: why.to_string() };
    Secrets::parse(&secrets).map_err(|error| wrong("secrets.toml", error))?;
    Config::parse(&config).map_err(|error| wrong("agent.toml", error))?;
    let agents: Vec<String> = context.cluster.with(Role::Postgres).map(|host| host.endpoint(REST_PORT)).collect();
    let own = own_certificate(context, Use::Agent);
    let pghactl = templates.render(
        "pghactl.toml",
        &serde_json::json!({
            "cluster": context.cluster.name.as_str(),
            "agents": agents,
            "authority": own.as_ref().map(|own| own.authority),
            "certificate": own.as_ref().map(|own| &own.file),
            "encrypted": own.is_some_and(|own| own.required),
        }),
    )?;
    let pki = &context.blueprint.pki;
    steps.directory(TLS, 0o755, "root", "root");
    steps.file(File::public(AUTHORITY, pki.authority(Authority::Cluster)).unshown());
    steps.file(File::public(ENSEMBLE_AUTHORITY, pki.authority(Authority::Ensemble)).unshown());
    let postgres = certificates(context).map(|_| Use::Postgres);
    for serves in [Use::Agent, Use::Member].into_iter().chain(postgres) {
        let file = Certificates::of(serves, false).file;
        let text = pki.of(serves, context.host).map(Pair::joined).unwrap_or_default();
        // Postgres and libpq refuse a key that others may read.
        steps.file(File::public(file, text).unshown().owned(0o600, "postgres", "postgres"));
    }
    steps.file(File::public(SECRETS, secrets).unshown().owned(0o640, "root", "postgres"));
    steps.file(File::public(CONFIG, config).owned(0o640, "root", "postgres"));
    steps.file(File::public("/etc/pgha/pghactl.toml", pghactl));
    Ok(())
}

fn units(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    for (name, text) in [
        (UNIT, include_str!("../../../../../units/systemd/system/pgha-agent.service")),
        (GUARD, include_str!("../../../../../units/systemd/system/pgha-guard.service")),
        (POSTGRES, include_str!("../../../../../units/systemd/system/pgha-postgres.service")),
    ] {
        steps.file(File::public(format!("/etc/systemd/system/{name}"), text));
    }
    let mut inputs = vec![AGENT];
    if let Archive::Directory { path } = &context.cluster.archive {
        let path = path.display().to_string();
        steps.directory("/etc/systemd/system/pgha-agent.service.d", 0o755, "root", "root");
        steps.file(File::public(
            DROP_IN,
            context
                .blueprint
                .templates
                .render("pgha-agent-archive.conf", &serde_json::json!({ "archive_path": path }))?,
        ));
        steps.directory(&path, 0o700, "postgres", "postgres");
        inputs.push(DROP_IN);
    }
    // A copy is made beside the data, wherever a link leads. Without any such place there is a file as well: there may have been one.
    let data_dir = context.facts.data_dir.as_ref().and_then(|dir| Path::new(&dir.path).parent()?.to_str());
    let elsewhere = data_dir.filter(|dir| !Path::new(dir).starts_with("/var/lib/postgresql"));
    let named = context.cluster.tablespaces.iter().chain(&context.cluster.wal_dir).map(String::as_str);
    let places: Vec<&str> = named.chain(elsewhere).collect();
    let text = context.blueprint.templates.render("pgha-places.conf", &serde_json::json!({ "places": places }))?;
    for unit in [UNIT, POSTGRES] {
        steps.directory(&format!("/etc/systemd/system/{unit}.d"), 0o755, "root", "root");
        steps.file(File::public(format!("/etc/systemd/system/{unit}.d/places.conf"), text.clone()));
    }
    inputs.push(PLACES);
    let fixed = fixed_part(&agent_config(context)?);
    // Somebody has changed it since, and may have restarted them with that.
    let has = context.facts.files.get(CONFIG).and_then(|file| file.text.as_ref()).map(|text| fixed_part(text));
    let edited =
        has.is_some_and(|has| has != fixed).then_some("/etc/pgha/agent.toml differs from the expected configuration");
    let guard = Unit::new(GUARD).restart_on([GUARD_PROGRAM]).restart_on_part(FIXED, &fixed).restart_because(edited);
    steps.add(Phase::Services, guard);
    let mut unit = Unit::new(UNIT)
        .restart_on(inputs)
        .restart_on_part(FIXED, fixed)
        .restart_because(edited)
        .reload_on([CONFIG, SECRETS]);
    let own = [Use::Agent, Use::Member].map(|serves| own_certificate(context, serves));
    for Certificates { authority, file, .. } in own.into_iter().chain([certificates(context)]).flatten() {
        unit = unit.reload_on([authority.to_owned(), file]);
    }
    if context.facts.is_primary() {
        let waiting = awaiting_restart(context)?;
        let how = if waiting.is_empty() {
            "PostgreSQL keeps running while its agent restarts; the cluster fails over if the agent is not back before its lease expires"
                .to_owned()
        } else {
            format!(
                "a standby takes over, and PostgreSQL is restarted on every member, one at a time, for {}",
                waiting.join(", ")
            )
        };
        unit = unit.restart_hurts(format!("it is the primary: {how}{}", hba::changes(context)));
    }
    if is_format_1(context.facts) && !context.facts.is_primary() && context.facts.runs(POSTGRES) {
        unit = restart_standby(unit, steps);
    }
    steps.add(Phase::Agents, unit);
    Ok(())
}

/// A standby of format 1 cannot stream under the new agent: it lacks `PGSERVICEFILE`, by which it finds its `application_name`.
/// The primary needs that only as a standby, and is restarted then.
fn restart_standby(agent: Unit, steps: &mut StepBuilder) -> Unit {
    let script = format!(
        "set -eu; if curl -sf -m 5 -o /dev/null http://127.0.0.1:{REST_PORT}/primary; then \
         echo 'it has become the primary since the plan was made; run pgha-install again' >&2; exit 1; fi; \
         systemctl stop {UNIT}; systemctl stop {POSTGRES}"
    );
    let stop = Command::new("stop-standby", "stop the standby; the new agent starts it", script, |_, _| true);
    steps.add(Phase::Agents, stop.patience(Duration::from_secs(300)));
    agent
        .restart_because(Some("the standby is stopped for the upgrade"))
        .restart_hurts("its standby is restarted, which closes its read-only sessions")
}

fn agent_config(context: &HostContext<'_>) -> Result<String, RenderError> {
    context.blueprint.templates.render("agent.toml", &values(context))
}

/// What the rest of the configuration is called.
const FIXED: &str = "/etc/pgha/agent.toml (but for its networks)";

/// A digest of everything in a configuration but the addresses of the members: when one comes or goes, a reload tells the others. Other
/// settings that an agent could take up by a reload come with a restart, so that a host has its turn alone, between gates.
fn fixed_part(text: &str) -> String {
    let config = Config::parse(text).map(|config| {
        let postgres = Postgres { replication_networks: Vec::new(), ..config.postgres };
        serde_json::to_vec(&Config { postgres, ..config }).unwrap_or_default()
    });
    Content::new(config.unwrap_or_default()).sum().to_owned()
}

/// Settings that become different, and for which Postgres has to be restarted.
pub(super) fn awaiting_restart(context: &HostContext<'_>) -> Result<Vec<String>, RenderError> {
    let (Some(before), Ok(after)) = (had(context.facts), Config::parse(&agent_config(context)?)) else {
        return Ok(Vec::new());
    };
    let settings = |config: Config| {
        let mut settings = config.postgres.defaults;
        settings.extend(config.postgres.parameters);
        settings
    };
    let (before, after) = (settings(before), settings(after));
    let catalog = Catalog::built_in();
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let differs = |name: &&String| before.get(*name) != after.get(*name) && catalog.awaits_restart(name);
    Ok(names.into_iter().filter(differs).cloned().collect())
}

fn values<'a>(context: &'a HostContext<'_>) -> Values<'a> {
    let (cluster, host) = (context.cluster, context.host);
    let shares_memory = context.facts.container.is_some() && !context.facts.memory_limited;
    let (stanza, archive_path) = match &cluster.archive {
        Archive::Pgbackrest { .. } => (Some(cluster.name.as_str()), None),
        Archive::Directory { path } => (None, Some(path.display().to_string())),
    };
    let [own_tls, ensemble_tls] = [Use::Agent, Use::Member].map(|serves| own_certificate(context, serves));
    let ensemble = if ensemble_tls.is_some() { ZOOKEEPER_TLS_PORT } else { ZOOKEEPER_PORT };
    Values {
        own_tls,
        ensemble_tls,
        cluster: cluster.name.as_str(),
        name: host.name.as_str(),
        zookeeper: cluster.with(Role::Zookeeper).map(|host| host.endpoint(ensemble)).collect(),
        profile: cluster.profile,
        rest_listen: format!("0.0.0.0:{REST_PORT}"),
        rest_advertise: host.endpoint(REST_PORT),
        clear: if context.keeps(LegacyAccess::RestPlaintext) || answers_in_clear(cluster, context.all, context.stage())
        {
            Clear::Everything
        } else {
            cluster.rest.clear
        },
        verify_client: cluster.rest.verify_client,
        allowlist: allowlist(cluster),
        bin_dir: format!("/usr/lib/postgresql/{}/bin", cluster.version),
        data_dir: cluster.data_dir(),
        wal_dir: cluster.wal_dir.as_deref(),
        tablespaces: &cluster.tablespaces,
        listen: "0.0.0.0",
        port: cluster.port,
        advertise: host.endpoint(cluster.port),
        replication_networks: cluster.replication_networks(),
        hba: hba::lines(context),
        tls: certificates(context),
        defaults: settings(steady(from_memory(context.facts.memory, shares_memory), context.facts)),
        parameters: settings(cluster.parameters.clone()),
        stanza,
        archive_path,
        watchdog: cluster.watchdog,
        watchdog_device: &cluster.watchdog_device,
        // JSON is also TOML here, except that it leaves DEL unescaped.
        tags: MemberTags::from(&host.tags)
            .0
            .into_iter()
            .map(|(name, value)| Setting { name, value: value.to_string().replace('\x7f', "\\u007f") })
            .collect(),
        bootstrap: first(context),
    }
}

fn first(context: &HostContext<'_>) -> First {
    let cluster = context.cluster;
    if let Some(had) = had(context.facts).map(|config| config.bootstrap) {
        return First {
            // Booleans and texts are written alike in JSON and TOML.
            synchronous: serde_json::to_string(&had.synchronous_mode).unwrap_or_else(|_| "true".to_owned()),
            synchronous_strict: had.synchronous_mode_strict,
            failsafe: had.failsafe_mode,
            parameters: settings(defaults::migrated(&cluster.parameters, had.parameters)),
        };
    }
    let synchronous = cluster.synchronous.unwrap_or_default();
    First {
        synchronous: match synchronous {
            Synchronous::Off => "false",
            Synchronous::On | Synchronous::Strict => "true",
            Synchronous::Quorum => "\"quorum\"",
        }
        .to_owned(),
        synchronous_strict: synchronous == Synchronous::Strict,
        failsafe: cluster.failsafe.unwrap_or_default(),
        parameters: settings(defaults::initial(&cluster.parameters)),
    }
}

fn settings(map: BTreeMap<String, String>) -> Vec<Setting> {
    map.into_iter()
        .map(|(name, value)| Setting {
            // A dot in a bare key would make a table.
            name: if name.contains('.') { format!("\"{name}\"") } else { name },
            value,
        })
        .collect()
}

/// What follows from a host's memory. A container that shares all memory with its neighbours gets a modest share.
fn from_memory(memory_kib: u64, shared: bool) -> BTreeMap<String, String> {
    let memory = if shared { (memory_kib / KIB_PER_MIB).min(1024) } else { memory_kib / KIB_PER_MIB };
    let buffers = (memory / 4).clamp(64, 16 * 1024);
    [
        ("shared_buffers", format!("{buffers}MB")),
        ("effective_cache_size", format!("{}MB", (memory * 3 / 4).max(256))),
        ("maintenance_work_mem", format!("{}MB", (memory / 16).clamp(64, 1024))),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value))
    .collect()
}

/// The values that a member has, where they are about the same: the memory that a kernel shows differs a little from one version to
/// the next, which is no reason to restart anything.
fn steady(mut wanted: BTreeMap<String, String>, facts: &Facts) -> BTreeMap<String, String> {
    let text = facts.files.get(CONFIG).and_then(|file| file.text.as_ref());
    let Some(config) = text.and_then(|text| Config::parse(text).ok()) else { return wanted };
    let megabytes = |value: &str| value.strip_suffix("MB").and_then(|number| number.parse::<u64>().ok());
    for (name, value) in &mut wanted {
        // Format 1 has these values among the parameters.
        if let Some(has) = config.postgres.defaults.get(name).or_else(|| config.postgres.parameters.get(name))
            && let (Some(old), Some(new)) = (megabytes(has), megabytes(value))
            && old.abs_diff(new) * 20 <= new
        {
            value.clone_from(has);
        }
    }
    wanted
}
