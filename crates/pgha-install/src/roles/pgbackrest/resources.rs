//! The configuration, certificates, TLS server and stanza of pgBackRest.

use std::time::Duration;

use super::names::{CA_FILE, CERTIFICATE, CERTIFICATE_FILE, CONFIG, PASSPHRASE, REPOSITORY, TLS, UNIT};
use super::repository::archive_info;
use super::{backup_schedule, config};
use crate::credentials::pki::Authority;
use crate::inventory::Role;
use crate::inventory::model::Archive;
use crate::resource::{Command, File, Mask, Unit};
use crate::roles::blueprint::HostContext;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::RenderError;

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let Archive::Pgbackrest { host: repository_host, keep_full, encrypt } = &context.cluster.archive else {
        return Ok(());
    };
    steps.first(Mask("pgbackrest.service"));
    steps.directory("/etc/pgbackrest", 0o755, "root", "root");
    steps.directory(TLS, 0o750, "root", "postgres");
    steps.directory("/run/pgbackrest", 0o750, "postgres", "postgres");
    steps.file(File::public(
        "/etc/tmpfiles.d/pgha-pgbackrest.conf",
        include_str!("../../../../../units/tmpfiles.d/pgha-pgbackrest.conf"),
    ));
    let certificates = [CA_FILE.to_owned(), CERTIFICATE_FILE.to_owned(), format!("{TLS}/host.key")];
    if let Some(pair) = context.blueprint.pki.of(CERTIFICATE, context.host) {
        let [authority, certificate, key] = &certificates;
        steps.file(File::public(authority, context.blueprint.pki.authority(Authority::Cluster)).without_diff());
        steps.file(File::public(certificate, &pair.certificate).without_diff());
        // pgBackRest refuses a key that others may read.
        steps.file(File::public(key, &pair.key).without_diff().owned(0o600, "postgres", "postgres"));
    }
    let config = config::render(context, repository_host, *keep_full, *encrypt)?;
    steps.file(File::public(CONFIG, config).redacts(PASSPHRASE).owned(0o640, "root", "postgres"));
    steps.file(File::public(
        format!("/etc/systemd/system/{UNIT}"),
        include_str!("../../../../../units/systemd/system/pgha-pgbackrest.service"),
    ));
    let outdated =
        context.facts.pgbackrest.is_server_outdated().then_some("a different pgBackRest version is installed");
    let unit = Unit::new(UNIT).restart_on([CONFIG.to_owned()]).restart_on(certificates).restart_because(outdated);
    steps.add(Phase::Services, unit);
    if context.host.has(Role::Archive) {
        let stanza = context.cluster.name.as_str();
        steps.directory(REPOSITORY, 0o750, "postgres", "postgres");
        create_stanza(stanza, steps);
        backup_schedule::add(stanza, steps)?;
    }
    Ok(())
}

fn create_stanza(stanza: &str, steps: &mut StepBuilder) {
    let info = archive_info(stanza);
    let looked_at = info.clone();
    steps.add(
        Phase::Cluster,
        Command::new(
            "stanza",
            format!("create the pgBackRest stanza {stanza}"),
            format!(
                "runuser -u postgres -- pgbackrest --config={CONFIG} --stanza={stanza} --log-level-stderr=warn stanza-create"
            ),
            move |facts, _before| !facts.files.contains_key(&info),
        )
        .reads_files([looked_at])
        .unit(UNIT)
        .timeout(Duration::from_secs(120)),
    );
}
