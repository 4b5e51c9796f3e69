//! The configuration, certificates, TLS server and stanza of pgBackRest.

use std::time::Duration;

use super::names::{
    CA_FILE, CERTIFICATE, CERTIFICATE_FILE, CONFIG, KEY_FILE, PAIR_FILE, PASSPHRASE, REPOSITORY, STANZA_COMMAND, TLS,
    UNIT,
};
use super::repository::archive_info;
use super::{backup_schedule, clone, config, owner, restore_units, s3, session, web_identity};
use crate::credentials::pki::Authority;
use crate::inventory::Role;
use crate::inventory::backups::Backups;
use crate::inventory::model::Archive;
use crate::resource::{Command, File, Mask, Unit};
use crate::roles::blueprint::HostContext;
use crate::roles::postgres::names::AGENT_BINARY;
use crate::roles::site;
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::RenderError;

const SERVER_ENVIRONMENT: &str = "/etc/pgbackrest/server.env";

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let Archive::Pgbackrest { host: repository_host, backups } = &context.cluster.archive else {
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
    let pair = context.blueprint.pki.of(CERTIFICATE, context.host).cloned().unwrap_or_default();
    steps.file(File::public(CA_FILE, context.blueprint.pki.authority(Authority::Cluster)).without_diff());
    // pgBackRest refuses a key that others may read.
    steps.file(File::public(PAIR_FILE, pair.joined()).without_diff().owned(0o600, "postgres", "postgres"));
    // It takes the backups, and checks S3 settings before they are written.
    if !context.host.has(Role::Postgres) {
        let programs = &context.blueprint.programs;
        let agent = programs.for_archive_host(&context.facts.machine).unwrap_or(&programs.agent);
        steps.file(File::program(AGENT_BINARY, agent.clone()).checked_by("\"$new\" backup take --help >/dev/null"));
    }
    let config = config::render(context, repository_host, backups)?;
    let file = File::public(CONFIG, &config).redacts(PASSPHRASE).owned(0o640, "root", "postgres");
    // Also without S3, because the previous file may have these lines.
    let mut file = s3::SECRET_LINES.into_iter().fold(file, File::redacts);
    if let Some(repository) = &backups.s3 {
        web_identity::add(repository, steps);
        file = s3::add(context, repository, &config, file, steps);
    }
    steps.file(file);
    if let Some(repository) = &backups.s3 {
        owner::add(context, repository, steps);
    }
    steps.file(File::public(SERVER_ENVIRONMENT, session::environment(context.cluster.version) + "\n"));
    steps.file(File::public(
        format!("/etc/systemd/system/{UNIT}"),
        include_str!("../../../../../units/systemd/system/pgha-pgbackrest.service"),
    ));
    let outdated =
        context.facts.pgbackrest.is_server_outdated().then_some("a different pgBackRest version is installed");
    let unit = Unit::new(UNIT)
        .restart_on([CONFIG, SERVER_ENVIRONMENT].map(str::to_owned))
        .restart_on([CA_FILE, PAIR_FILE])
        .restart_because(outdated);
    steps.add(Phase::Services, unit);
    if context.host.has(Role::Postgres) {
        let requests = config::render_requests(context, repository_host)?;
        steps.file(File::public("/etc/pgbackrest/backup-requests.conf", requests));
        clone::add(context, steps)?;
        restore_units::add(&backups.restore_test, steps)?;
    }
    // For `reclaim`, the expiry check and operators' scripts. The configuration files of earlier releases name these two, so
    // those are replaced first.
    steps.file(File::public(CERTIFICATE_FILE, pair.certificate).without_diff());
    steps.file(File::public(KEY_FILE, pair.key).without_diff().owned(0o600, "postgres", "postgres"));
    if context.host.has(Role::Archive) {
        steps.directory(REPOSITORY, 0o750, "postgres", "postgres");
        create_stanza(context, backups, steps);
        backup_schedule::add(context, backups, steps)?;
    }
    Ok(())
}

fn create_stanza(context: &HostContext<'_>, backups: &Backups, steps: &mut StepBuilder) {
    let stanza = context.cluster.name.as_str();
    let mut script = format!(
        "runuser -u postgres -- pgbackrest --config={CONFIG} --stanza={stanza} --log-level-stderr=warn stanza-create"
    );
    // Otherwise pgBackRest looks for a primary.
    if site::is_standby(context.cluster, context.all) {
        script.push_str(" --no-online");
    }
    let record = backups.s3.as_ref().map(owner::stanza_record);
    if let Some(record) = &record {
        script = format!("{script} && install -D --mode=600 /dev/null {record}");
    }
    let proofs: Vec<String> = backups.local.map(|_| archive_info(stanza)).into_iter().chain(record).collect();
    let looked_at = proofs.clone();
    steps.add(
        Phase::Cluster,
        Command::new(
            STANZA_COMMAND,
            format!("create the pgBackRest stanza {stanza}"),
            script,
            move |facts, _before| !proofs.iter().all(|proof| facts.files.contains_key(proof)),
        )
        .reads_files(looked_at)
        .unit(UNIT)
        .timeout(Duration::from_secs(120)),
    );
}
