//! `pgha-install restore --copy`: restores a read-only copy on one member, and leaves the cluster as it is.

use pgha_core::restore::{CopyState, Phase, Request};

use super::members::with_members;
use crate::commands::support::context::Context;
use crate::commands::support::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::restore::{self, Intent};
use crate::inventory::model::Cluster;
use crate::output::event::Failure;
use crate::roles::registry;
use crate::ssh::quote;

pub(crate) async fn run(context: &Context, request: &Request, host: &str) -> Result<Outcome, CommandError> {
    with_members(context, Some(host), async |hosts, members, _archive_host| {
        let fail = |failure| hosts.fail(failure);
        let candidates = restore::candidates(members, Intent::SideCopy(request), Some(host)).map_err(fail)?;
        if hosts.options.read_only {
            let (member, plan) = restore::plan(&candidates, request).await.map_err(fail)?;
            hosts.reporter.report(&restore::describe_plan(member.remote, &plan));
            return Ok(Outcome::Planned(1));
        }
        let (member, copy) = Box::pin(restore::prepare(hosts, &candidates, request, false)).await.map_err(fail)?;
        if copy.phase != Phase::Ready {
            let cause = "a restore of the cluster has promoted it, and it is no longer readable";
            let hint = Some("remove it with `restore INVENTORY --remove-copy`, and run again".to_owned());
            return Err(fail(Failure { hint, ..member.remote.failure("open the copy", cause) }));
        }
        if member.remote.release_copy_locks("open the copy").await.map_err(fail)? {
            hosts.remark(
                "a transaction in progress at the target had locked a table, so the copy has left recovery".to_owned(),
            );
        }
        hosts.reporter.report(&restore::describe_copy(member.remote, &copy));
        hosts.report_finished(1, next_steps(context, &hosts.blueprint.cluster, host, &copy));
        Ok(Outcome::Done(1))
    })
    .await
}

fn next_steps(context: &Context, cluster: &Cluster, host: &str, copy: &CopyState) -> Vec<String> {
    let (owner, database) =
        cluster.databases.first().map_or(("OWNER", "DATABASE"), |it| (it.owner.as_str(), it.name.as_str()));
    let mut uris =
        registry::in_start_order().into_iter().flat_map(|role| role.connection_uris(cluster, owner, database));
    let uri = uris.next().map(|(_, uri)| uri).unwrap_or_default();
    let (dump, database) = (restore::client_command("pg_dump", copy), quote(database));
    let restore = format!("pgha-install restore {}", quote(&context.options.inventory.to_string_lossy()));
    vec![
        String::new(),
        format!("To copy a table back, run on {host}:"),
        format!("  {dump} --no-owner --table=TABLE {database} |"),
        format!("      psql --single-transaction --set=ON_ERROR_STOP=1 {}", quote(&uri)),
        "To make the copy the primary, repeat this command without --copy. To remove it:".to_owned(),
        format!("  {restore} --remove-copy"),
    ]
}
