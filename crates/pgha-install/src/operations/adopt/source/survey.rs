//! Collects the facts of a source. It changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use pgha_commands::adopt::survey::{DescribePatroni, Postmaster};
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::SourceHost;
use pgha_inventory::model::Cluster;
use serde::de::DeserializeOwned;

use super::blockers::{Issue, LOGICAL, blockers};
use super::model::{Postgres, ServerFacts, Survey};
use super::platform::Platform;
use crate::host::access;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;

const STEP: &str = "inspect the source";
const SQL_TIMEOUT: Duration = Duration::from_secs(600);
const PATRONI_TIMEOUT: Duration = Duration::from_secs(120);

/// Surveys the source, and fails with everything that blocks its adoption. All `servers` must run under their own manager.
/// `remotes` are the cluster's hosts.
pub(crate) async fn check(
    cluster: &Cluster,
    servers: &[(&Remote<'_>, &SourceHost)],
    remotes: &[Remote<'_>],
) -> Result<Survey, Vec<Failure>> {
    let servers = servers.iter().map(|(remote, source)| facts(remote, source));
    let survey = Survey { servers: try_join_all(servers).await.map_err(|failure| vec![failure])? };
    let platforms = try_join_all(remotes.iter().map(Platform::of)).await.map_err(|failure| vec![failure])?;
    let blockers = blockers(cluster, &survey, &remotes.iter().map(Remote::name).zip(platforms).collect());
    let failure =
        |Issue { what, remedy }| Failure { host: None, step: STEP.to_owned(), cause: what, hint: Some(remedy) };
    if blockers.is_empty() { Ok(survey) } else { Err(blockers.into_iter().map(failure).collect()) }
}

async fn facts(remote: &Remote<'_>, source: &SourceHost) -> Result<ServerFacts, Failure> {
    let (platform, data_dir) = (Platform::of(remote).await?, &source.data_dir);
    let Some(postmaster) = platform.postmasters.iter().find(|it| it.data_dir == *data_dir).cloned() else {
        let hint = Some(format!("start {}, or correct data_dir in [[adopt.hosts]]", source.unit));
        return Err(Failure { hint, ..remote.failure(STEP, format!("no PostgreSQL runs on {data_dir}")) });
    };
    // Such a server knows neither the queries nor the settings of the session.
    if postmaster.major.parse::<PgVersion>().is_err() {
        let cause = format!("PostgreSQL {} is not supported", postmaster.major);
        return Err(Failure { hint: Some(format!("upgrade it first, or {LOGICAL}")), ..remote.failure(STEP, cause) });
    }
    inspect(remote, platform, postmaster).await
}

/// The facts of one of the servers on a host.
pub(crate) async fn inspect(
    remote: &Remote<'_>,
    platform: Platform,
    postmaster: Postmaster,
) -> Result<ServerFacts, Failure> {
    let psql = Psql::of_server(&postmaster).confidential().timeout(SQL_TIMEOUT);
    let text = psql.run(remote, STEP, include_str!("server.sql")).await.map_err(|failure| {
        let hint = format!(
            "pgha needs a superuser and a database named postgres, and `local all postgres peer` in pg_hba.conf; \
             otherwise {LOGICAL}"
        );
        failure.with_hint(hint)
    })?;
    let (hba, interfaces) = (access::rules(remote, &psql).await?, access::interfaces(remote).await?);
    let postgres = Postgres { hba, interfaces, ..parse(remote, &text)? };
    let mut contents = BTreeMap::new();
    for database in postgres.databases.iter().filter(|_| !postgres.in_recovery) {
        let text = psql.clone().database(database).run(remote, STEP, include_str!("database.sql")).await?;
        contents.insert(database.clone(), parse(remote, &text)?);
    }
    let patroni = remote.ask(STEP, &DescribePatroni(postmaster.data_dir.clone()), PATRONI_TIMEOUT).await?;
    Ok(ServerFacts { name: remote.name(), platform, postmaster, postgres, contents, patroni })
}

fn parse<T: DeserializeOwned>(remote: &Remote<'_>, text: &str) -> Result<T, Failure> {
    serde_json::from_str(text).map_err(|error| remote.failure(STEP, format!("unexpected output: {error}")))
}
