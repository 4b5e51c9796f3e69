//! `pgha-install validate`: checks an inventory without its hosts and secrets.

use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::output::event::Event;

pub(crate) fn run(context: &Context) -> Result<Outcome, CommandError> {
    let path = &context.options.inventory;
    let cluster = pgha_inventory::load_without_secrets(path)?;
    let reporter = context.announce()?;
    for text in cluster.remarks {
        reporter.report(&Event::Remark { text });
    }
    reporter.report(&Event::Verified { what: format!("{} is valid", path.display()) });
    Ok(Outcome::Done(0))
}
