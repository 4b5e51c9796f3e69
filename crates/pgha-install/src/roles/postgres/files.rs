//! The certificates and configuration files of a member.

use std::path::Path;

use pgha_core::config::{Config, Secrets};
use pgha_inventory::Role;
use pgha_inventory::model::REST_PORT;
use pgha_preload::environment::NEW_DATABASE_FILE_NAME;
use serde::Serialize;

use super::authentication::{client_ca, ldap};
use super::installed::member_has_moved;
use super::names::{
    AGENT_CERTIFICATE, AGENT_PEM, CA_FILE, CONFIG, EXTERNAL_CA_FILE, POSTGRES_CERTIFICATE, SECRETS, TLS, VARIABLES,
    ZOOKEEPER_CA_FILE, ZOOKEEPER_CLIENT_CERTIFICATE,
};
use super::tls::{TlsFiles, postgres_files};
use super::{agent_config, hba};
use crate::credentials::pki::{Authority, Pair};
use crate::credentials::secrets::POOLER_CONSOLE;
use crate::host::content::Content;
use crate::host::facts::Facts;
use crate::resource::File;
use crate::resource::sql::new_database_query;
use crate::roles::blueprint::{Blueprint, HostContext};
use crate::roles::steps::{Phase, StepBuilder};
use crate::roles::template::{RenderError, Template};

static SECRETS_TOML: Template = Template::new("secrets.toml", include_str!("../../../templates/secrets.toml.tera"));
static PGHACTL_TOML: Template = Template::new("pghactl.toml", include_str!("../../../templates/pghactl.toml.tera"));

#[derive(Serialize)]
struct SecretValues<'a> {
    superuser_password: &'a str,
    replication_password: &'a str,
    rewind_password: &'a str,
    rest_username: &'a str,
    rest_password: &'a str,
    pooler_password: Option<&'a str>,
}

/// Whether a member's secrets file has the current passwords, apart from gaining or losing that of the pooler.
pub(crate) fn has_current_passwords(blueprint: &Blueprint, facts: &Facts) -> bool {
    let Some(installed) = facts.files.get(SECRETS) else { return false };
    let mut texts = [false, true].into_iter().filter_map(|with_pooler| secrets(blueprint, with_pooler).ok());
    texts.any(|text| Content::new(text.into_bytes()).sum() == installed.sum)
}

fn secrets(blueprint: &Blueprint, with_pooler: bool) -> Result<String, RenderError> {
    let passwords = &blueprint.secrets;
    SECRETS_TOML.render(&SecretValues {
        superuser_password: passwords.get("superuser_password"),
        replication_password: passwords.get("replication_password"),
        rewind_password: passwords.get("rewind_password"),
        rest_username: passwords.get("rest_username"),
        rest_password: passwords.get("rest_password"),
        pooler_password: with_pooler.then(|| passwords.get(POOLER_CONSOLE)),
    })
}

/// The reverse of [`secrets`].
pub(super) fn read_secrets(text: &str) -> Vec<(&'static str, String)> {
    let table: toml::Table = toml::from_str(text).unwrap_or_default();
    let same = ["superuser_password", "replication_password", "rewind_password", "rest_username", "rest_password"];
    let keys = same.into_iter().map(|key| (key, key)).chain([(POOLER_CONSOLE, "pooler_password")]);
    keys.filter_map(|(key, on_host)| Some((key, table.get(on_host)?.as_str()?.to_owned()))).collect()
}

pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let secrets = secrets(context.blueprint, context.cluster.pooler.is_some())?;
    let config = agent_config::render(context)?;
    let wrong = |name, why: pgha_core::config::ConfigError| RenderError { name, why: why.to_string() };
    Secrets::parse(&secrets).map_err(|error| wrong("secrets.toml", error))?;
    Config::parse(&config).map_err(|error| wrong("agent.toml", error))?;
    let agents: Vec<String> = context.cluster.with(Role::Postgres).map(|host| host.endpoint(REST_PORT)).collect();
    let pghactl = PGHACTL_TOML.render(&serde_json::json!({
        "cluster": context.cluster.name.as_str(),
        "agents": agents,
        "authority": CA_FILE,
        "certificate": AGENT_PEM,
    }))?;
    let pki = &context.blueprint.pki;
    steps.directory(TLS, 0o755, "root", "root");
    steps.file(File::public(CA_FILE, pki.both_sites()).without_diff());
    steps.file(File::public(ZOOKEEPER_CA_FILE, pki.authority(Authority::Ensemble)).without_diff());
    if let Some(ca) = context.cluster.external_source().and_then(|source| source.ca.as_ref()) {
        steps.file(File::public(EXTERNAL_CA_FILE, &ca.pem).without_diff());
    }
    let for_logins = client_ca::files(context).into_iter().chain(ldap::files(context.blueprint)).map(|(_, file)| file);
    for file in for_logins.chain(ldap::library_settings(context.blueprint, &context.host.platform().postgres_home)) {
        steps.file(file);
    }
    let postgres = postgres_files(context).map(|_| POSTGRES_CERTIFICATE);
    for kind in [AGENT_CERTIFICATE, ZOOKEEPER_CLIENT_CERTIFICATE].into_iter().chain(postgres) {
        let file = TlsFiles::of(kind, false).file;
        let text = pki.of(kind, context.host).map(Pair::joined).unwrap_or_default();
        // PostgreSQL and libpq refuse a key that others may read.
        steps.file(File::public(file, text).without_diff().owned(0o600, "postgres", "postgres"));
    }
    steps.file(File::public(SECRETS, secrets).without_diff().owned(0o640, "root", "postgres"));
    steps.file(
        File::public(VARIABLES, context.cluster.environment.text()).without_diff().owned(0o640, "root", "postgres"),
    );
    let path = Path::new(SECRETS).with_file_name(NEW_DATABASE_FILE_NAME).display().to_string();
    let query = new_database_query(context.cluster, context.blueprint.secrets.replication_user());
    steps.file(File::public(path, query).without_diff().owned(0o640, "root", "postgres"));
    // The old address stays in the file until the other members admit the new one, so that an interrupted run resumes in order.
    let phase = if member_has_moved(context.host, context.facts) { Phase::Services } else { Phase::Prepare };
    let config = File::public(CONFIG, config).redacts("restore_command = ").disturbs(hba::lockout(context));
    steps.add(phase, config.owned(0o640, "root", "postgres"));
    steps.file(File::public("/etc/pgha/pghactl.toml", pghactl));
    Ok(())
}
