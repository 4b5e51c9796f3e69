//! `pg_recvlogical` on a permanent logical slot, through the first site's write port.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    process::{Child, Command},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::sql::Server;

use super::health::{await_result, wait};
use super::layout::{DR, MAIN, MEMBERS, Sites, query};
use crate::pooler::setup::libpq;
use crate::site::Site;

const SLOTS: &str = r#"{"cdc": {"type": "logical", "database": "app", "plugin": "test_decoding"}}"#;
const SLOT: &str = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'cdc'";
const CHANGES: &str = "consumer.out";
const ERRORS: &str = "consumer.err";
/// The clients' rows as `test_decoding` prints them, without the last column.
const ROWS: &str = "SELECT format('table public.pgha_workload: INSERT: run[text]:%L writer[integer]:%s seq[bigint]:%s', \
                    run, writer, seq) FROM pgha_workload";

/// Dropping it kills the process.
pub(crate) struct Consumer(Child);

impl Consumer {
    /// Removes the rows of earlier clients, and declares the slot at both sites.
    pub(super) fn start(sites: &Sites<'_>) -> Result<Self> {
        let (controller, server) = (sites.controller, sites.superuser(MAIN.balancer)?);
        sites.sql(MAIN.balancer, "DROP TABLE IF EXISTS pgha_workload")?;
        declare(sites, SLOTS)?;
        await_result(&server, SLOT, "1")?;
        let consumer = Self::spawn(controller, libpq(controller, "pg_recvlogical", &server).arg("--dbname=app"))?;
        await_ready(sites)?;
        Ok(consumer)
    }

    /// `command` is `pg_recvlogical` with its connection.
    pub(crate) fn spawn(controller: &Site<'_>, command: &mut Command) -> Result<Self> {
        command.args(["--slot=cdc", "--start", "--file=-", "--fsync-interval=1", "--status-interval=1"]);
        command.stdout(File::create(controller.file(CHANGES))?).stderr(File::create(controller.file(ERRORS))?);
        Ok(Self(command.spawn()?))
    }

    /// Waits until it has received every row of the clients, and removes the slot.
    pub(super) fn finish(self, sites: &Sites<'_>) -> Result<String> {
        let note = self.await_rows(sites.controller, &sites.superuser(MAIN.balancer)?)?;
        declare(sites, "null")?;
        MEMBERS.iter().try_for_each(|member| await_result(&sites.superuser(member)?, SLOT, "0"))?;
        Ok(note)
    }

    /// Waits until it has received all of the clients' rows that `primary` has.
    pub(crate) fn await_rows(self, controller: &Site<'_>, primary: &Server) -> Result<String> {
        let rows = query(primary, ROWS)?;
        let received = wait("the consumer to receive all rows", || {
            let changes = fs::read_to_string(controller.file(CHANGES))?;
            let received: BTreeSet<_> = changes.lines().filter_map(|line| line.split(" written[").next()).collect();
            let missing: Vec<_> = rows.lines().filter(|row| !received.contains(row)).collect();
            ensure!(missing.is_empty(), "{} are missing, such as {}", missing.len(), missing[0]);
            Ok(())
        });
        received.with_context(|| errors(controller))?;
        drop(self);
        Ok(format!("the consumer received all {} rows", rows.lines().count()))
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        let _already_exited = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Waits until every member has a slot that is being advanced, and the consumer is connected.
pub(super) fn await_ready(sites: &Sites<'_>) -> Result<()> {
    const IS_STUCK: &str = "to_jsonb(pg_replication_slots) @> '{\"synced\": true}' AND pg_is_in_recovery() \
                            AND current_setting('sync_replication_slots', true) = 'off'";
    let usable = format!("{SLOT} AND confirmed_flush_lsn IS NOT NULL AND NOT temporary AND NOT ({IS_STUCK})");
    MEMBERS.iter().try_for_each(|member| await_result(&sites.superuser(member)?, &usable, "1"))?;
    await_result(&sites.superuser(MAIN.balancer)?, &format!("{SLOT} AND active"), "1")
        .with_context(|| errors(sites.controller))
}

fn declare(sites: &Sites<'_>, slots: &str) -> Result<()> {
    for site in [MAIN, DR] {
        sites.host(site.members[0])?.run(&format!("pghactl config set 'slots={slots}'"))?;
    }
    Ok(())
}

pub(crate) fn errors(controller: &Site<'_>) -> String {
    format!("the consumer's errors:\n{}", fs::read_to_string(controller.file(ERRORS)).unwrap_or_default())
}
