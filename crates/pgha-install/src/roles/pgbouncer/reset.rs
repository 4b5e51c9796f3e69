//! Has pgha's library reset the sessions of a transaction pool, if every server that the pool can reach has it. Otherwise PgBouncer
//! runs `DISCARD ALL`, which costs a round trip and the prepared statements.

use std::collections::BTreeMap;

use pgha_inventory::Pooler;
use pgha_inventory::model::{Cluster, Host};
use pgha_preload::environment::{POOLED_QUERY, POOLED_STATEMENTS};

use super::names::Instance;
use super::version::Version;
use crate::host::facts::Facts;
use crate::roles::postgres::installed::installed_config;
use crate::roles::postgres::restarts::started_with_library;

/// The setting for `DISCARD ALL`. If the inventory has it, with either value, the library resets nothing.
pub(super) const BY_POOLER: &str = "server_reset_query_always";
/// The parameters that every version keeps for each client.
const TRACKED: &str = "application_name client_encoding DateStyle standard_conforming_strings TimeZone";
/// Those of `track_extra_parameters`.
const EXTRA_TRACKED: &str = "IntervalStyle default_transaction_read_only scram_iterations";

/// The pools of one balancer that has transaction pooling.
#[derive(Clone, Copy)]
pub(super) struct Reset<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) pooler: &'a Pooler,
    pub(super) facts: &'a Facts,
    pub(super) all: &'a BTreeMap<String, Facts>,
}

impl Reset<'_> {
    /// Nothing is known about the library of another site, and the source of an adoption has none.
    pub(super) fn is_wanted(self) -> bool {
        !self.cluster.has_site() && self.cluster.adopt.is_none() && !self.pooler.parameters.contains_key(BY_POOLER)
    }

    /// What an entry of `[databases]` needs for the library's reset, if that is possible now.
    pub(super) fn options(self) -> Option<String> {
        let installed = self.facts.files.get(&Instance::Write.config_file()).and_then(|file| file.text.as_deref());
        let had = |text: &str| installed.is_some_and(|it| it.contains(text));
        // A member that is unreachable or has not started since its boot changes nothing. Without the library it would refuse logins.
        let has_library = |member: &Host| {
            let Some(facts) = self.all.get(member.name.as_str()) else { return had(POOLED_QUERY) };
            started_with_library(facts).unwrap_or_else(|| installed_config(facts).is_none() || had(POOLED_QUERY))
        };
        if !self.is_wanted() || !self.cluster.members().all(has_library) {
            return None;
        }
        let since = |version| Version::of(self.facts).is_some_and(|it| it >= version);
        let mut kept = vec![POOLED_QUERY, TRACKED];
        // A package upgrade does not restart the process.
        if since(Version::TRACKS_SEARCH_PATH) && (!self.facts.pgbouncer.runs_replaced_binary || had("Zone search_path"))
        {
            kept.push("search_path");
        }
        if since(Version::MODERN) {
            kept.push(EXTRA_TRACKED);
            let shares = self.pooler.parameters.get("max_prepared_statements").is_none_or(|limit| limit != "0");
            kept.extend(shares.then_some(POOLED_STATEMENTS));
        }
        let name = if since(Version::SETS_EMPTY_VALUES) { "" } else { " application_name=pgbouncer" };
        Some(format!("{name} connect_query='{}'", kept.join(" ")))
    }
}
