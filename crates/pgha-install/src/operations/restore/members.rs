//! The start of every form of `restore`: checks the arguments, then connects, locks and inspects the members.

use pgha_ssh::quote;

use super::member::{self, InspectedMember};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::command::inputs::find_host;
use crate::engine::outcome::Outcome;
use crate::engine::stages::{self, Hosts};

/// `named` is the member that the command line names.
pub(super) async fn with_members(
    context: &Context,
    named: Option<&str>,
    body: impl AsyncFnOnce(&Hosts<'_>, &[InspectedMember<'_>]) -> Result<Outcome, Outcome>,
) -> Result<Outcome, CommandError> {
    let blueprint = context.blueprint()?;
    if let Some(name) = named
        && !find_host(&blueprint.cluster, name)?.is_member()
    {
        return Err(CommandError::Usage(format!("{name} is not a member: choose a host with the role postgres")));
    }
    if blueprint.cluster.backups().is_none() {
        return Err(CommandError::usage(
            "a directory archive has no backups that pgha can restore; docs/guides/manual-recovery.md describes the manual procedure",
        ));
    }
    let run = context.with_hosts(&blueprint, async |hosts| {
        let _locks = stages::lock(hosts).await?;
        let members = Box::pin(member::survey(hosts)).await?;
        let outcome = Box::pin(body(hosts, &members)).await;
        let (Ok(result) | Err(result)) = outcome;
        if !hosts.options.read_only && matches!(result, Outcome::Done(1..) | Outcome::Partly | Outcome::SomeFailed) {
            Box::pin(record(hosts)).await;
        }
        outcome
    });
    Box::pin(run).await
}

/// Adds the command line to `pghactl history`: the agents see neither the target of a restore, nor one of tables at all.
async fn record(hosts: &Hosts<'_>) {
    let words = std::env::args_os().skip(1).map(|word| quote(&word.to_string_lossy()));
    let command = words.fold("pgha-install".to_owned(), |command, word| format!("{command} {word}"));
    stages::record_request(hosts, &command).await;
}
