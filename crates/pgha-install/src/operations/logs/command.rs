//! Prints the timeline. It needs neither secrets nor binaries, and changes nothing on the hosts.

use std::io::{self, Write as _};

use jiff::Timestamp;

use super::args::{LogsArgs, Period};
use super::entry::{Entry, Level};
use super::timeline::{self, Problems, Selection};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::command::inputs::require_hosts;
use crate::engine::outcome::Outcome;
use crate::engine::stages;

pub(crate) async fn run(context: &Context, arguments: &LogsArgs) -> Result<Outcome, CommandError> {
    let LogsArgs { period, host: names, service, level, grep, follow, .. } = arguments;
    let cluster = pgha_inventory::load_without_files(&context.options.inventory, &context.inventory_text()?)?;
    require_hosts(&cluster, names)?;
    let hosts = cluster.hosts.iter().filter(|host| names.is_empty() || names.contains(&host.name.to_string()));
    let mut problems = Problems::default();
    let remotes = Box::pin(timeline::connect(context, &cluster, hosts, &mut problems)).await?;
    if remotes.is_empty() {
        return Err(CommandError::failed("no host is reachable"));
    }
    let selection = Selection {
        services: service,
        level: level.unwrap_or(if grep.is_some() { Level::Info } else { Level::Notice }),
        text: grep.as_deref().unwrap_or_default().to_lowercase(),
    };
    let print = |entry: &Entry| {
        let line = if context.options.json { serde_json::to_string(entry)? } else { entry.to_string() };
        writeln!(io::stdout(), "{line}")
    };
    let now = Timestamp::now().max(period.since);
    let past = Period { until: follow.then_some(now).or(period.until), ..*period };
    let mut printed = Box::pin(timeline::merge(&remotes, &selection, past, &mut problems, print)).await;
    if *follow && printed.is_ok() {
        printed = Box::pin(timeline::follow(&remotes, &selection, now, &print)).await;
    }
    stages::disconnect(&remotes).await;
    match printed {
        // A reader that has left is no failure.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(CommandError::failed(error)),
        _ => Ok(if problems.0.is_empty() { Outcome::Done(0) } else { Outcome::Partly }),
    }
}
