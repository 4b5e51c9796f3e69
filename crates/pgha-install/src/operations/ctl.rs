//! `pgha-install ctl`: runs `pghactl` on a member, since the control node may reach nothing but SSH.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use pgha_inventory::model::Cluster;
use pgha_ssh::{Session, Terminal, quote};

use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;

const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) async fn run(context: &Context, arguments: &[String]) -> Result<Outcome, CommandError> {
    let cluster = pgha_inventory::load_without_files(&context.options.inventory, &context.inventory_text()?)?;
    let session = first_member(context, &cluster).await?;
    let words: Vec<String> = arguments.iter().map(|word| quote(word)).collect();
    let size = (io::stdin().is_terminal() && io::stdout().is_terminal()).then(|| console::Term::stdout().size());
    let terminal = size.map(|(rows, columns)| Terminal { rows, columns });
    let status = session.attach(&format!("exec pghactl {}", words.join(" ")), terminal, TIMEOUT).await;
    session.close().await;
    match status.map_err(CommandError::failed)? {
        0 => Ok(Outcome::Done(0)),
        2 => Err(CommandError::usage("invalid usage of pghactl")),
        _ => Ok(Outcome::Failed),
    }
}

/// The first that lets the operator in and has `pghactl`, so that a lost host costs no timeout.
async fn first_member(context: &Context, cluster: &Cluster) -> Result<Session, CommandError> {
    let members = cluster.hosts.iter().filter(|host| host.is_member());
    let mut attempts: FuturesUnordered<_> = members
        .map(|host| async move {
            let session = match context.log_in(cluster, host).await? {
                Ok(session) => session,
                Err(error) => return Ok(Err(format!("{}: {error}", host.name))),
            };
            Ok::<_, CommandError>(match session.run("test -e /etc/pgha/pghactl.toml", &[], TIMEOUT).await {
                Ok(output) if output.ok() => Ok(session),
                Ok(_) => Err(format!("{}: pgha is not installed", host.name)),
                Err(error) => Err(format!("{}: {error}", host.name)),
            })
        })
        .collect();
    let mut failures = Vec::new();
    while let Some(attempt) = attempts.next().await {
        match attempt? {
            Ok(session) => return Ok(session),
            Err(why) => failures.push(why),
        }
    }
    failures.sort();
    Err(CommandError::Failed(format!("no member can run pghactl:\n  {}", failures.join("\n  "))))
}
