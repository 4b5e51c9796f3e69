//! Reads what decides on logins to a running server.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use pgha_behavior::logins::{Catalog, Maps, Reported, Rule, Server};
use pgha_core::postgres::version::PgVersion;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::files;
use super::remote::Remote;
use super::sql::{Psql, literal};
use crate::output::event::Failure;

const STEP: &str = "read the access rules";
/// On a source's host, among the state of the adoption.
const RECORD: &str = "/var/lib/pgha-source/logins.json";
const TIMEOUT: Duration = Duration::from_secs(30);
const SETTINGS: &str = "SELECT json_build_object('ssl', current_setting('ssl')::bool, \
    'listen_addresses', current_setting('listen_addresses'), \
    'awaits_reload', (pg_stat_file(current_setting('hba_file'))).modification > pg_conf_load_time(), 'maps', \
    ARRAY(SELECT json_build_array(map_name, sys_name, pg_username) FROM pg_ident_file_mappings WHERE error IS NULL))";

/// A running server's rules, and what they depend on.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Access {
    #[serde(default)]
    pub(crate) rules: Vec<Reported>,
    #[serde(default)]
    pub(crate) interfaces: Vec<IpNet>,
    pub(crate) ssl: bool,
    pub(crate) listen_addresses: String,
    /// Whether `pg_hba.conf` is newer than the rules in effect.
    pub(crate) awaits_reload: bool,
    /// The lines of `pg_ident.conf`.
    pub(crate) maps: Vec<[String; 3]>,
}

impl Access {
    pub(crate) async fn read(remote: &Remote<'_>, psql: &Psql) -> Result<Self, Failure> {
        let (rules, interfaces) = (rules(remote, psql).await?, interfaces(remote).await?);
        Ok(Self { rules, interfaces, ..value(remote, psql, SETTINGS).await? })
    }

    /// Keeps it for the way back of an adoption in place, which cannot ask a running source.
    pub(crate) async fn record(&self, remote: &Remote<'_>) -> Result<(), Failure> {
        let script = format!(
            "set -e; mkdir -p -m 755 $(dirname {RECORD}); umask 077; cat >{RECORD}.new; sync -d {RECORD}.new; mv {RECORD}.new {RECORD}"
        );
        let text = serde_json::to_vec(self).map_err(|error| remote.failure(STEP, error.to_string()))?;
        let output = Box::pin(remote.run(STEP, &script, &text, TIMEOUT)).await?;
        if output.ok() { Ok(()) } else { Err(remote.failure(STEP, output.error_summary())) }
    }

    /// What [`Self::record`] has kept on this host.
    pub(crate) async fn recall(remote: &Remote<'_>) -> Result<Option<Self>, Failure> {
        let files = Box::pin(files::read(&remote.session, &[RECORD])).await.map_err(|it| remote.broken(STEP, &it))?;
        let record = files.get(RECORD).map(|bytes| serde_json::from_slice::<Self>(bytes)).transpose();
        record.map_err(|error| remote.failure(STEP, format!("{RECORD} is invalid: {error}")))
    }

    pub(crate) fn server(&self, version: PgVersion) -> Server {
        let lines = self.rules.iter().filter(|rule| !rule.is_invalid()).map(Reported::line);
        self.with(Rule::parse_all(lines, version))
    }

    /// The same server with other rules.
    pub(crate) fn with(&self, rules: Vec<Rule>) -> Server {
        let maps = maps(self.maps.iter().cloned());
        Server::new(rules, &maps, self.ssl, &self.listen_addresses, &self.interfaces)
    }
}

/// Groups lines of `pg_ident.conf` by their maps.
pub(crate) fn maps(lines: impl IntoIterator<Item = [String; 3]>) -> Maps {
    let mut maps = Maps::new();
    for [name, user, role] in lines {
        maps.entry(name).or_default().insert((user, role));
    }
    maps
}

/// The rules of `pg_hba.conf`, without those that an adoption has added.
pub(crate) async fn rules(remote: &Remote<'_>, psql: &Psql) -> Result<Vec<Reported>, Failure> {
    psql.rows(remote, STEP, include_str!("rules.sql")).await
}

/// The roles and databases, and those that the regular expressions of `rules` match.
pub(crate) async fn catalog<'a>(
    remote: &Remote<'_>,
    psql: &Psql,
    rules: impl IntoIterator<Item = &'a Rule>,
) -> Result<Catalog, Failure> {
    let patterns: serde_json::Value = rules.into_iter().flat_map(Rule::patterns).collect();
    let sql = format!("SET pgha.patterns = {};\n{}", literal(&patterns.to_string()), include_str!("catalog.sql"));
    value(remote, psql, &sql).await
}

/// The host's addresses with their prefix lengths, without link-local ones.
pub(crate) async fn interfaces(remote: &Remote<'_>) -> Result<Vec<IpNet>, Failure> {
    let output = Box::pin(remote.run(STEP, "ip -oneline address show", &[], TIMEOUT)).await?;
    if !output.ok() {
        return Err(remote.failure(STEP, output.error_summary()));
    }
    // A point-to-point address has no prefix length.
    let parse = |text: &str| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
    let addresses = output.stdout.lines().filter_map(|line| parse(line.split_whitespace().nth(3)?));
    Ok(addresses.filter(|it| !matches!(it, IpNet::V6(it) if it.addr().is_unicast_link_local())).collect())
}

async fn value<T: DeserializeOwned>(remote: &Remote<'_>, psql: &Psql, sql: &str) -> Result<T, Failure> {
    psql.rows(remote, STEP, sql).await?.pop().ok_or_else(|| remote.failure(STEP, "the query has returned no row"))
}
