//! `pgha-install restore --table`: restores a side copy, and moves the rows of some tables from it to the primary.

use std::cell::Cell;

use pgha_core::restore::{CopyState, Request};

use super::choice::{self, Intent};
use super::extraction::{Extraction, find_primary, unless_interrupted};
use super::member::InspectedMember;
use super::members::with_members;
use super::table::{Mode, Plan, Progress, Server, TableRestore, check_names};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::site::primary_only::require_primary_site;
use crate::engine::stages::Hosts;
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::event::Failure;

const CHECK: &str = "check the tables";
const RESTORE: &str = "restore the tables";

/// The tables that the command line names.
pub(crate) struct Selection<'a> {
    pub(crate) names: &'a [String],
    pub(crate) database: Option<&'a str>,
    pub(crate) mode: Mode,
}

pub(crate) async fn run(
    context: &Context,
    request: &Request,
    host: Option<&str>,
    selection: &Selection<'_>,
) -> Result<Outcome, CommandError> {
    let database = match selection.database {
        Some(name) => name.to_owned(),
        None => only_database(context)?,
    };
    with_members(context, host, async |hosts, members| {
        require_primary_site(hosts, "a restore of tables").await?;
        let fail = |failure| hosts.fail(failure);
        let candidates = choice::candidates(members, Intent::SideCopy(request), host).map_err(fail)?;
        // Before the copy is restored, which can take hours.
        Box::pin(check_primary(hosts, members, selection.names, &database)).await.map_err(fail)?;
        let unchecked = "the tables are fully checked once the side copy exists; --copy HOST restores only the copy";
        let changes = selection.names.len();
        let extraction = Extraction { hosts, candidates: &candidates, request, changes, unchecked };
        Box::pin(
            extraction.run(async |source, copy| {
                restore_from(context, hosts, members, source, copy, selection, &database).await
            }),
        )
        .await
    })
    .await
}

fn only_database(context: &Context) -> Result<String, CommandError> {
    let cluster = context.cluster()?;
    match cluster.databases.as_slice() {
        [only] => Ok(only.name.clone()),
        all => Err(CommandError::Usage(format!("the inventory has {} databases: name one with --database", all.len()))),
    }
}

fn live_server<'a>(hosts: &Hosts<'_>, primary: &'a Remote<'_>, database: &str) -> Server<'a> {
    Server::new(&primary.session, Psql::member(&hosts.blueprint.cluster).on(primary.host), database)
}

async fn check_primary(
    hosts: &Hosts<'_>,
    members: &[InspectedMember<'_>],
    names: &[String],
    database: &str,
) -> Result<(), Failure> {
    let primary = find_primary(members, CHECK).await?;
    let server = live_server(hosts, primary, database);
    let unknown = check_names(&server, names).await.map_err(|cause| unchanged(primary, CHECK, cause))?;
    for line in unknown.lines() {
        hosts.remark(line);
    }
    Ok(())
}

/// Shows the plan, asks, and returns the report; `None` with `--plan`.
async fn restore_from(
    context: &Context,
    hosts: &Hosts<'_>,
    members: &[InspectedMember<'_>],
    source: &Remote<'_>,
    copy: &CopyState,
    selection: &Selection<'_>,
    database: &str,
) -> Result<Option<String>, Outcome> {
    let (cluster, fail) = (&hosts.blueprint.cluster, |failure| hosts.fail(failure));
    let primary = find_primary(members, CHECK).await.map_err(fail)?;
    let session = Box::pin(source.session.duplicate()).await.map_err(|error| fail(source.broken(CHECK, &error)))?;
    let side_copy =
        Psql::at(&copy.connection.socket_dir, copy.connection.port).version(cluster.version).on(source.host);
    let tables = TableRestore {
        copy: Server::new(&session, side_copy, database),
        primary: live_server(hosts, primary, database),
        names: selection.names,
        mode: selection.mode,
    };
    let plan = Box::pin(tables.plan()).await.map_err(|cause| fail(unchanged(primary, CHECK, cause)))?;
    let asks = selection.mode == Mode::Replace && !hosts.options.read_only && !context.options.assume_yes;
    if !asks {
        for effect in &plan.effects {
            hosts.remark(effect);
        }
    }
    if hosts.options.read_only {
        return Ok(None);
    }
    if (asks && !hosts.reporter.suspend(|| context.confirm(&plan.effects))) || hosts.options.interrupt.is_requested() {
        return Err(Outcome::Declined);
    }
    hosts.timed_step(primary, RESTORE, apply(hosts, primary, &tables, &plan)).await.map(Some).map_err(fail)
}

async fn apply(
    hosts: &Hosts<'_>,
    primary: &Remote<'_>,
    tables: &TableRestore<'_>,
    plan: &Plan,
) -> Result<String, Failure> {
    let progress = Cell::new(Progress::Transferring(0));
    let state = || match progress.get() {
        Progress::Transferring(rows) => format!("{rows} rows transferred"),
        Progress::Loading => "loading and checking the rows".to_owned(),
        Progress::Committing => "committing".to_owned(),
    };
    let cause = match unless_interrupted(hosts, primary, RESTORE, state, Box::pin(tables.apply(plan, &progress))).await
    {
        Some(Ok(report)) => return Ok(report),
        Some(Err(cause)) => cause,
        None => match Box::pin(tables.cancel()).await {
            Ok(()) => "interrupted".to_owned(),
            Err(why) => format!("interrupted; the tables may stay locked until the current statement ends: {why}"),
        },
    };
    let mut failure = unchanged(primary, RESTORE, cause);
    if matches!(progress.get(), Progress::Committing) {
        failure.hint =
            Some("the commit was not confirmed: all tables are restored or none; check one of them".to_owned());
    }
    Err(failure)
}

fn unchanged(primary: &Remote<'_>, step: &str, cause: String) -> Failure {
    Failure { hint: Some("no table was changed".to_owned()), ..primary.failure(step, cause) }
}
