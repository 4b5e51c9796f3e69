//! The parts of the groups `versions` and `major` that need no lab: process tests on newer versions of PostgreSQL and HAProxy.

mod debian;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use pgha_lab::release::Debian;

use super::{
    conda,
    suites::{Suite, Suites},
};
use crate::shell;

/// The group `agent` covers the default version, 15.
pub(super) const POSTGRES: [Postgres; 4] = [Postgres(16), Postgres(17), Postgres(18), Postgres(19)];
/// The first version that neither conda-forge has nor the pgBackRest of Debian 13 supports.
const FROM_TESTING: u8 = 19;

/// The agent's process tests that depend on the version, each with the first version that it applies to. They read PostgreSQL's files,
/// WAL or messages, use the server library, or cover a row of the table in `PgVersion`.
const BY_VERSION: &[(u8, &str)] = &[
    (16, "a_lost_primary_is_replaced_and_comes_back"),
    (16, "answers::"),
    (16, "archive::only_the_last_segment"),
    (16, "causes::what_fails"),
    (16, "closed::writes_resume"),
    (16, "consumers::stalled_replication_clients"),
    (16, "hosts::tablespaces"),
    (16, "new_databases::"),
    (16, "pooled_isolation::"),
    (16, "pooled_sessions::a_read_only_session"),
    (16, "pooled_sessions::new_clients"),
    (16, "pooler::all_processes"),
    (16, "quarantine::"),
    (16, "readiness::a_backup_that_cannot_be_restored"),
    (16, "rejoin::a_new_table"),
    (16, "restore::a_copy_ends_before"),
    (16, "server_log::"),
    (16, "settings::postgres_and_the_catalog_agree"),
    (16, "sites::an_idle_slot"),
    (16, "slot_copies::a_slot_copied_amid_transactions"),
    (16, "stops::settings_leave_room"),
    (16, "topology::permanent_slots"),
    (16, "undeclared_slots::an_unread_slot"),
    (16, "versions::a_switchover_does_not_wait"),
    (17, "failover_slots::"),
    (17, "undeclared_slots::a_placeholder_replaces"),
    (17, "versions::a_login_trigger"),
    (18, "versions::idle_slots"),
    (19, "versions::a_slot_on_demand"),
];
/// The unit tests that run the server library, by package.
const WITH_LIBRARY: [(&str, &str); 2] =
    [("pgha-tasks", "restore::clone::tests::"), ("pgha-install", "sql_objects::tests::a_new_database")];
/// The tests of the major upgrade that depend on its two versions.
const BY_PAIR: [&str; 4] = [
    "major::the_linked_standby",
    "major::the_indexes",
    "major::a_logical_consumer_gets",
    "major::no_background_worker",
];

/// A major version.
pub(super) struct Postgres(u8);

impl Postgres {
    /// The name of its section.
    pub(super) fn name(&self) -> String {
        format!("postgres-{}", self.0)
    }

    fn programs(&self) -> Result<PathBuf> {
        if self.0 >= FROM_TESTING {
            return debian::postgres(self.0);
        }
        conda::ensure(&format!("postgresql={}", self.0), "postgres")
    }

    fn pgbackrest(&self) -> Result<PathBuf> {
        debian::pgbackrest(if self.0 >= FROM_TESTING { Debian::Testing } else { Debian::Trixie })
    }

    /// A suite on this version, with a pgBackRest that supports it and the PgBouncer of Debian 13.
    fn command(&self, suite: &Suite, binaries: &Path) -> Result<Command> {
        let mut test = suite.as_root(binaries);
        test.env("PGHA_POSTGRES_BIN", self.programs()?).env("PGHA_PGBACKREST_BIN", self.pgbackrest()?);
        test.env("PGHA_PGBOUNCER", debian::pgbouncer()?);
        Ok(test)
    }

    pub(super) fn test(&self, suites: &Suites, binaries: &Path) -> Result<()> {
        for (package, filter) in WITH_LIBRARY {
            let is_unit = |suite: &&Suite| suite.package == package && suite.target.is_none();
            let mut units = suites.all.iter().filter(is_unit);
            let suite = units.find(|suite| suite.matching(&[filter]).is_ok());
            let suite = suite.with_context(|| format!("{package} has no unit test {filter}"))?;
            run(self.command(suite, binaries)?, suite, &[filter])?;
        }
        let filters: Vec<_> = BY_VERSION.iter().filter(|(since, _)| self.0 >= *since).map(|(_, it)| *it).collect();
        run(self.command(suites.agent()?, binaries)?, suites.agent()?, &filters)
    }
}

fn run(mut test: Command, suite: &Suite, filters: &[&str]) -> Result<()> {
    test.args(["--include-ignored", "--exact"]).args(suite.matching(filters)?);
    shell::test(test)
}

/// The installer's tests of the load balancer, with the HAProxy of Debian 13.
pub(super) fn test_haproxy(balancer: &Suite, binaries: &Path) -> Result<()> {
    let mut test = balancer.as_root(binaries);
    test.env("PGHA_HAPROXY", debian::haproxy()?).arg("--include-ignored");
    shell::test(test)
}

/// Upgrades from each version to the next, and with all tests from the oldest to the newest. 15 comes from conda-forge too, because
/// `pg_upgrade` can fail if the old version has a more recent minor release than the new one.
pub(super) fn upgrade_pairs(agent: &Suite, binaries: &Path) -> Result<()> {
    let upgrade = |old: &Postgres, new: &Postgres, filters: &[&str]| {
        let mut test = old.command(agent, binaries)?;
        test.env("PGHA_NEW_POSTGRES_BIN", new.programs()?).env("PGHA_PGBACKREST_BIN", new.pgbackrest()?);
        run(test, agent, filters)
    };
    let (oldest, [.., newest]) = (Postgres(15), POSTGRES);
    upgrade(&oldest, &newest, &["major::"])?;
    POSTGRES.iter().try_for_each(|new| upgrade(&Postgres(new.0 - 1), new, &BY_PAIR))
}
