//! Gathers the evidence on the members of both sites, and records the new collation versions after the switchover.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use pgha_behavior::outside::fingerprint;
use pgha_inventory::model::Cluster;
use pgha_ssh::quote;
use serde::de::DeserializeOwned;

use super::evidence::{self, CheckedIndex, Fingerprint, Verdict};
use crate::engine::site::agents::SiteAgents;
use crate::host::remote::Remote;
use crate::host::replay;
use crate::host::sql::Psql;
use crate::output::event::Failure;

pub(crate) const REFRESH: &str = "refresh the collation versions";
const COMPARE: &str = "compare the collations";
const AMCHECK: &str = "check the indexes";

const FINGERPRINTS_SQL: &str = concat!(include_str!("in_use.sql"), include_str!("fingerprints.sql"));
const PREPARE_SQL: &str = concat!(include_str!("in_use.sql"), include_str!("prepare.sql"));
const AMCHECK_SQL: &str = concat!(include_str!("in_use.sql"), include_str!("amcheck.sql"));
const CLEAN_SQL: &str = "DROP FUNCTION IF EXISTS pg_catalog.pgha_check_index;";

/// amcheck reads a table once for each of its indexes.
const SQL_TIMEOUT: Duration = Duration::from_secs(48 * 3600);

/// Two sites whose glibc or ICU versions differ.
pub(crate) struct CollationCheck<'a> {
    /// The leader of the site that gives up the primary.
    old: Server<'a>,
    /// The other site's members, its leader first. Never empty.
    new: Vec<Server<'a>>,
    /// The versions, as a clause.
    pub(crate) difference: String,
}

impl<'a> CollationCheck<'a> {
    /// `None` if the members that answer have the same versions, or an inventory declares that they do not matter.
    pub(crate) async fn between(old: &SiteAgents<'a>, new: &SiteAgents<'a>) -> Result<Option<Self>, Failure> {
        let is_waived = old.hosts.cluster.mixed_glibc || new.hosts.cluster.mixed_glibc;
        let Some(old) = Server::all(old).into_iter().next().filter(|_| !is_waived) else { return Ok(None) };
        let new = Server::all(new);
        let (base, others) = try_join(old.libraries(), try_join_all(new.iter().map(Server::libraries))).await?;
        let difference =
            new.iter().zip(others).find(|(_, own)| *own != base).map(|(server, own)| {
                format!("{} has {base}, but {} has {own}", old.remote.name(), server.remote.name())
            });
        Ok(difference.map(|difference| Self { old, new, difference }))
    }

    /// Fails unless each collation in use behaves on all new members as on the old leader. It writes nothing.
    pub(crate) async fn compare(&self) -> Result<(), Failure> {
        let sql = FINGERPRINTS_SQL.replace(":fingerprint", &fingerprint("%1$s"));
        let new = try_join_all(self.new.iter().map(|it| it.rows::<Fingerprint>(COMPARE, &sql)));
        let (old, new) = try_join(self.old.rows::<Fingerprint>(COMPARE, &sql), new).await?;
        for (server, own) in self.new.iter().zip(new) {
            let lines = evidence::differences(&old, &own);
            if !lines.is_empty() {
                let cause =
                    format!("collations differ from those on {}:\n{}", self.old.remote.name(), lines.join("\n"));
                let hint = "install the same locale definitions and ICU version as there, or move the data with logical \
                            replication";
                return Err(server.remote.failure(COMPARE, cause).with_hint(hint));
            }
        }
        Ok(())
    }

    /// Runs amcheck on the new leader, which may be the primary already. Returns remarks.
    pub(crate) async fn amcheck(&self, is_promoted: bool) -> Result<Vec<String>, Failure> {
        let leader = &self.new[0];
        let primary = if is_promoted { leader } else { &self.old };
        let checked = leader.check_indexes(primary).await;
        let cleaned = primary.run_everywhere(AMCHECK, CLEAN_SQL).await;
        let indexes = checked?;
        let corrupt = evidence::with(Verdict::Corrupt, &indexes);
        if !corrupt.is_empty() {
            let cause = format!("with this host's collations, amcheck fails for:\n{}", corrupt.join("\n"));
            let hint = if is_promoted {
                "REINDEX them, and run the same command again"
            } else {
                "drop these indexes, run the same command again, and recreate them on the new primary"
            };
            return Err(leader.remote.failure(AMCHECK, cause).with_hint(hint));
        }
        cleaned?;
        let valid = evidence::with(Verdict::Valid, &indexes).len();
        let unchecked = evidence::with(Verdict::Unchecked, &indexes).into_iter();
        let remarks = unchecked.map(|it| format!("amcheck cannot check {it}: REINDEX it on the new primary"));
        Ok(remarks.chain([format!("indexes that pass amcheck on {}: {valid}", leader.remote.name())]).collect())
    }

    /// Takes over the new site's current leader.
    pub(crate) fn follow(&mut self, new: &SiteAgents<'a>) {
        let members = Server::all(new);
        if !members.is_empty() {
            self.new = members;
        }
    }

    /// Only for a promoted site that has passed both checks: it removes PostgreSQL's own warning.
    pub(crate) async fn refresh(&self) -> Result<(), Failure> {
        let refreshed = self.new[0].run_everywhere(REFRESH, include_str!("refresh.sql")).await;
        refreshed.map(drop).map_err(|it| it.with_hint("the site has the primary; fix the cause and run again"))
    }
}

struct Server<'a> {
    cluster: &'a Cluster,
    remote: &'a Remote<'a>,
}

impl<'a> Server<'a> {
    fn all(site: &SiteAgents<'a>) -> Vec<Self> {
        site.answering().into_iter().map(|remote| Self { cluster: site.hosts.cluster, remote }).collect()
    }

    /// As in `glibc 2.36 and ICU 72`.
    async fn libraries(&self) -> Result<String, Failure> {
        let program = quote(&format!("{}/postgres", self.cluster.bin_dir(self.remote.host)));
        let script =
            format!(r"getconf GNU_LIBC_VERSION && ldd {program} | sed -n 's/.*libicuuc\.so\.\([0-9]*\) =>.*/ICU \1/p'");
        let output = Box::pin(self.remote.run(COMPARE, &script, &[], Duration::from_secs(30))).await?;
        if !output.ok() {
            return Err(self.remote.failure(COMPARE, output.error_summary()));
        }
        Ok(output.stdout.trim().replace('\n', " and "))
    }

    async fn check_indexes(&self, primary: &Self) -> Result<Vec<CheckedIndex>, Failure> {
        primary.run_everywhere(AMCHECK, PREPARE_SQL).await?;
        let position = replay::flushed(&primary.psql(), primary.remote, AMCHECK).await?;
        let replayed = replay::wait(self.psql(), self.remote, AMCHECK, position).await;
        replayed.map_err(|it| it.with_hint("run again when this site has caught up"))?;
        let hint = "after a conflict with recovery, turn hot_standby_feedback on at this site and run again";
        self.rows(AMCHECK, AMCHECK_SQL).await.map_err(|it| it.with_hint(hint))
    }

    /// The JSON lines that the statements print in all databases.
    async fn rows<T: DeserializeOwned>(&self, step: &str, sql: &str) -> Result<Vec<T>, Failure> {
        self.psql().each_database().rows(self.remote, step, sql).await
    }

    async fn run_everywhere(&self, step: &str, sql: &str) -> Result<String, Failure> {
        self.psql().each_database().run(self.remote, step, sql).await
    }

    fn psql(&self) -> Psql {
        Psql::member(self.cluster).set("client_min_messages", "error").set("jit", "off").timeout(SQL_TIMEOUT)
    }
}
