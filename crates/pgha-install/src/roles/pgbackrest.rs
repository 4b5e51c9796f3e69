//! The WAL archive and the backups, by pgBackRest: repository on one host, TLS servers on all that take part.

use std::time::Duration;

use serde::Serialize;

use super::blueprint::HostContext;
use super::steps::{Phase, StepBuilder};
use crate::credentials::pki::{Authority, Use};
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Archive, Cluster, Host, PGBACKREST_PORT};
use crate::resource::{Command, File, Mask, Unit};
use crate::roles::templates::RenderError;

const CONFIG: &str = "/etc/pgbackrest/pgbackrest.conf";
const PASSPHRASE: &str = "repo1-cipher-pass=";
const TLS: &str = "/etc/pgbackrest/tls";
/// The certificate of the authority.
pub(crate) const AUTHORITY: &str = "/etc/pgbackrest/tls/ca.crt";
/// The TLS server's unit.
pub(crate) const UNIT: &str = "pgha-pgbackrest.service";
const BACKUP: &str = "pgha-backup.service";
/// The unit that begins backups, on the host of the repository.
pub(super) const TIMER: &str = "pgha-backup.timer";

/// What a repository is encrypted with, which is empty where it is not; `None` where the host has none.
pub(crate) fn passphrase<'a>(cluster: &Cluster, facts: &'a Facts) -> Option<&'a str> {
    facts.files.get(&archive_info(cluster.name.as_str()))?;
    let config = facts.files.get(CONFIG)?.text.as_ref()?;
    Some(config.lines().find_map(|line| line.strip_prefix(PASSPHRASE)).unwrap_or_default())
}

/// Where a repository has what belongs to a cluster.
pub(super) fn data(stanza: &str) -> [String; 2] {
    ["archive", "backup"].map(|kind| format!("/var/lib/pgbackrest/{kind}/{stanza}"))
}

/// When the newest backup was begun, on the repository's host: `2026-01-31 12:00:00`, by the clock there.
pub(crate) fn last_backup(cluster: &Cluster, facts: &Facts) -> Option<String> {
    // A link to `20260131-120000F`, or to `20260131-120000F_20260201-120000D`.
    let label = facts.files.get(&newest_backup(cluster.name.as_str()))?.target.as_deref()?;
    let began = label.rsplit('_').next()?;
    let part = |range| began.get(range);
    let (year, month, day) = (part(0..4)?, part(4..6)?, part(6..8)?);
    let (hour, minute, second) = (part(9..11)?, part(11..13)?, part(13..15)?);
    Some(format!("{year}-{month}-{day} {hour}:{minute}:{second}"))
}

/// The link to the newest backup.
pub(crate) fn newest_backup(stanza: &str) -> String {
    format!("/var/lib/pgbackrest/backup/{stanza}/latest")
}

/// The file that a repository begins with.
fn archive_info(stanza: &str) -> String {
    format!("/var/lib/pgbackrest/archive/{stanza}/archive.info")
}

#[derive(Serialize)]
struct Values<'a> {
    repository: bool,
    keep_full: u32,
    /// The other hosts hear it from the repository's.
    passphrase: Option<&'a str>,
    archive_address: &'a str,
    tls_port: u16,
    clients: Vec<&'a str>,
    stanza: &'a str,
    members: Vec<Member<'a>>,
    port: u16,
}

/// A database host as the configuration of one host sees it; without address when it is that host itself.
#[derive(Serialize)]
struct Member<'a> {
    number: usize,
    address: Option<&'a str>,
    data_dir: String,
}

/// Adds it, where the archive is of this kind and the host takes part.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let Archive::Pgbackrest { host: home, keep_full, encrypt } = &context.cluster.archive else {
        return Ok(());
    };
    let repository = context.host.has(Role::Archive);
    if !repository && !context.host.has(Role::Postgres) {
        return Ok(());
    }
    let stanza = context.cluster.name.as_str();
    steps.first(Mask("pgbackrest.service"));
    steps.packages(&["pgbackrest"]);
    steps.directory("/etc/pgbackrest", 0o755, "root", "root");
    steps.directory(TLS, 0o750, "root", "postgres");
    steps.directory("/run/pgbackrest", 0o750, "postgres", "postgres");
    steps.file(File::public(
        "/etc/tmpfiles.d/pgha-pgbackrest.conf",
        include_str!("../../../../units/tmpfiles.d/pgha-pgbackrest.conf"),
    ));
    let certificates = [AUTHORITY.to_owned(), format!("{TLS}/host.crt"), format!("{TLS}/host.key")];
    if let Some(pair) = context.blueprint.pki.of(Use::Archive, context.host) {
        let [authority, certificate, key] = &certificates;
        steps.file(File::public(authority, context.blueprint.pki.authority(Authority::Cluster)).unshown());
        steps.file(File::public(certificate, &pair.certificate).unshown());
        // pgBackRest refuses a key that others may read.
        steps.file(File::public(key, &pair.key).unshown().owned(0o600, "postgres", "postgres"));
    }
    let config = context.blueprint.templates.render("pgbackrest.conf", &values(context, home, *keep_full, *encrypt))?;
    steps.file(File::public(CONFIG, config).hides(PASSPHRASE).owned(0o640, "root", "postgres"));
    steps.file(File::public(
        format!("/etc/systemd/system/{UNIT}"),
        include_str!("../../../../units/systemd/system/pgha-pgbackrest.service"),
    ));
    let outdated =
        context.facts.pgbackrest.is_server_outdated().then_some("a different pgBackRest version is installed");
    let unit = Unit::new(UNIT).restart_on([CONFIG.to_owned()]).restart_on(certificates).restart_because(outdated);
    steps.add(Phase::Services, unit);
    if repository {
        steps.directory("/var/lib/pgbackrest", 0o750, "postgres", "postgres");
        steps.file(File::public(
            format!("/etc/systemd/system/{BACKUP}"),
            context.blueprint.templates.render("pgha-backup.service", &serde_json::json!({ "stanza": stanza }))?,
        ));
        steps.directory("/usr/local/lib/pgha", 0o755, "root", "root");
        for (path, script) in [
            ("/usr/local/lib/pgha/backup", include_str!("../../../../units/lib/backup")),
            ("/usr/local/lib/pgha/archive-check", include_str!("../../../../units/lib/archive-check")),
        ] {
            steps.file(File::public(path, script).owned(0o755, "root", "root"));
        }
        steps.file(File::public(
            "/etc/systemd/system/pgha-archive-check.service",
            context
                .blueprint
                .templates
                .render("pgha-archive-check.service", &serde_json::json!({ "stanza": stanza }))?,
        ));
        steps.file(File::public(
            "/etc/systemd/system/pgha-archive-check.timer",
            include_str!("../../../../units/systemd/system/pgha-archive-check.timer"),
        ));
        let timer = "/etc/systemd/system/pgha-backup.timer";
        steps.file(File::public(timer, include_str!("../../../../units/systemd/system/pgha-backup.timer")));
        stanza_and_backup(stanza, steps);
    }
    Ok(())
}

/// Where the data directory of a member really is: pgBackRest refuses to work for a Postgres that is elsewhere.
fn data_dir(context: &HostContext<'_>, host: &Host) -> String {
    let found = context.all.get(host.name.as_str()).and_then(|facts| facts.data_dir.as_ref());
    let found = found.map(|found| found.path.clone());
    // A host that does not answer is where it was.
    found.or_else(|| told_data_dir(context.facts, host)).unwrap_or_else(|| context.cluster.data_dir())
}

/// Where the data of another host is, by the configuration that this one has.
fn told_data_dir(facts: &Facts, host: &Host) -> Option<String> {
    let text = facts.files.get(CONFIG)?.text.as_ref()?;
    let setting = |line: &'_ str| line.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    let settings: Vec<(String, String)> = text.lines().filter_map(setting).collect();
    let (key, _) = settings.iter().find(|(key, value)| key.ends_with("-host") && *value == host.cluster_address)?;
    let path = format!("{}-path", key.strip_suffix("-host")?);
    settings.iter().find(|(key, _)| *key == path).map(|(_, value)| value.clone())
}

fn values<'a>(context: &'a HostContext<'_>, home: &'a str, keep_full: u32, encrypt: bool) -> Values<'a> {
    let cluster = context.cluster;
    let repository = context.host.has(Role::Archive);
    let members = if repository {
        // The host's own Postgres comes first: `archive-push` and `archive-get` work on pg1.
        let mut hosts: Vec<_> = cluster.with(Role::Postgres).collect();
        hosts.sort_by_key(|host| host.name != context.host.name);
        hosts
            .into_iter()
            .enumerate()
            .map(|(index, host)| Member {
                number: index + 1,
                address: (host.name != context.host.name).then_some(host.cluster_address.as_str()),
                data_dir: data_dir(context, host),
            })
            .collect()
    } else {
        vec![Member { number: 1, address: None, data_dir: data_dir(context, context.host) }]
    };
    let clients =
        if repository { cluster.with(Role::Postgres).map(|host| host.name.as_str()).collect() } else { vec![home] };
    Values {
        repository,
        keep_full,
        passphrase: encrypt.then(|| context.blueprint.secrets.of_archive()),
        archive_address: cluster
            .hosts
            .iter()
            .find(|host| host.name.as_str() == home)
            .map_or("", |host| host.cluster_address.as_str()),
        tls_port: PGBACKREST_PORT,
        clients,
        stanza: cluster.name.as_str(),
        members,
        port: cluster.port,
    }
}

fn stanza_and_backup(stanza: &str, steps: &mut StepBuilder) {
    let info = archive_info(stanza);
    let looked_at = info.clone();
    steps.add(
        Phase::Cluster,
        Command::new(
            "stanza",
            format!("create the pgBackRest stanza {stanza}"),
            format!(
                "runuser -u postgres -- pgbackrest --config={CONFIG} --stanza={stanza} --log-level-console=warn stanza-create"
            ),
            move |facts, _before| !facts.files.contains_key(&info),
        )
        .looks_at([looked_at])
        .unit(UNIT)
        .patience(Duration::from_secs(120)),
    );
    steps.add(Phase::Cluster, Unit::new(TIMER));
    steps.add(Phase::Cluster, Unit::new("pgha-archive-check.timer"));
    let newest = newest_backup(stanza);
    let looked_at = newest.clone();
    steps.add(
        Phase::Cluster,
        Command::new(
            "first-backup",
            "start the first full backup (it continues in the background)",
            format!("systemctl start --no-block {BACKUP}"),
            move |facts, _before| {
                let running = facts.units.get(BACKUP).is_some_and(|unit| unit.active == "activating");
                !running && !facts.files.contains_key(&newest)
            },
        )
        .looks_at([looked_at])
        .unit(BACKUP),
    );
}
