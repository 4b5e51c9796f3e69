//! Checks that a host's package sources have the packages to install, and that apt accepts `[postgres.repository]`.

use pgha_core::postgres::version::PgVersion;
use pgha_inventory::model::{Cluster, Host};
use pgha_inventory::platform::package::OPTIONAL;

use crate::host::facts::{Facts, RepositoryError, Sources};
use crate::roles::descriptor::Findings;

const ADD_REPOSITORY: &str = "add the section [postgres.repository] to the inventory to use apt.postgresql.org";

/// What to do about the errors that apt reports for a repository. The first match counts.
const REPOSITORY_HELP: [(&[&str], &str); 4] = [
    (
        &["Conflicting values"],
        "the host already has a source with this URL: remove that source, or [postgres.repository] from the inventory",
    ),
    (
        &["NO_PUBKEY", "Missing key", "signature"],
        "set postgres.repository.key to a file with the current public key that signs the repository",
    ),
    (&["is not signed"], "sign the repository's Release file, and set postgres.repository.key to the public key"),
    (
        &["does not have a Release file"],
        "check postgres.repository.url: it needs dists/CODENAME-pgdg for the host's release, with the component main",
    ),
];

pub(crate) fn check(cluster: &Cluster, host: &Host, facts: &Facts, findings: &mut Findings) {
    let Some(sources) = &facts.sources else { return };
    if let Some((error, repository)) = sources.repository_error.as_ref().zip(cluster.repository.as_ref()) {
        let (why, help) = explain(error);
        findings.refuse(host, format!("apt cannot use the repository {}: {why}", repository.url), help);
        return;
    }
    let names: Vec<&str> = sources.unavailable.iter().map(String::as_str).filter(|it| !OPTIONAL.contains(it)).collect();
    if names.is_empty() {
        return;
    }
    let server = cluster.version.server_package();
    let names = names.join(", ");
    let (what, help) = if !sources.update_errors.is_empty() {
        (
            format!("apt cannot find {names}, and cannot update its lists: {}", sources.update_errors.join("; ")),
            "fix the host's package sources, proxy or network until `apt-get update` succeeds there".to_owned(),
        )
    } else if sources.unavailable.contains(&server) {
        missing_server(cluster, sources)
    } else {
        let mut help = "check the names in postgres.packages, and the host's package sources".to_owned();
        if cluster.repository.is_none() {
            help = format!("{help}; for more extensions, {ADD_REPOSITORY}");
        }
        (format!("its package sources do not have {names}"), help)
    };
    findings.refuse(host, what, help);
}

fn explain(error: &RepositoryError) -> (String, &'static str) {
    let RepositoryError::Rejected(messages) = error else {
        let help =
            "check the host's package sources, or set postgres.repository.key to a file with the repository's key";
        return ("its key is not available from the distribution's postgresql-common".to_owned(), help);
    };
    let why = messages.join("; ");
    let known = REPOSITORY_HELP.iter().find(|(patterns, _)| patterns.iter().any(|pattern| why.contains(pattern)));
    (why, known.map_or("check postgres.repository.url, and the host's network and apt proxy", |(_, help)| help))
}

fn missing_server(cluster: &Cluster, sources: &Sources) -> (String, String) {
    let offered: Vec<String> = sources.servers.iter().map(u16::to_string).collect();
    let offered =
        if offered.is_empty() { "no PostgreSQL".to_owned() } else { format!("PostgreSQL {}", offered.join(", ")) };
    let what = format!("its package sources do not have {}; they have {offered}", cluster.version.server_package());
    let other_source = match &cluster.repository {
        Some(repository) => format!("add the package to {}", repository.url),
        None => ADD_REPOSITORY.to_owned(),
    };
    let newest = sources.servers.iter().rev().find_map(|major| PgVersion::try_from(*major).ok());
    let help = match newest {
        Some(version) => format!("for a new cluster, set `postgres = {version}` in [cluster]; or {other_source}"),
        None => other_source,
    };
    (what, help)
}
