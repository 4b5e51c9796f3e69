//! `pgha-install adopt` on the source's own hosts.

use crate::commands::support::adoption;
use crate::commands::support::context::Context;
use crate::commands::support::error::CommandError;
use crate::engine::in_place;
use crate::engine::outcome::Outcome;
use crate::source;
use crate::source::control::Goal;

pub(super) async fn run(context: &Context, goal: Goal) -> Result<Outcome, CommandError> {
    let blueprint = adoption::blueprint(context)?;
    let Some(adopt) = blueprint.cluster.adoption_in_place() else {
        return Err(CommandError::usage("the inventory has no adoption in place"));
    };
    let (trust, keyring) = (context.trust(&blueprint.cluster)?, context.keyring()?);
    let run = context.with_hosts(&blueprint, async |hosts| {
        let servers = source::connect(adopt, &trust, keyring).await.map_err(|failure| hosts.fail(failure))?;
        let outcome = Box::pin(in_place::run(hosts, adopt, &servers, goal, &|dangers| context.confirm(dangers))).await;
        source::disconnect(&servers).await;
        outcome
    });
    match Box::pin(run).await? {
        Outcome::Done(_) if goal == Goal::Finish => Box::pin(adoption::finish(context)).await,
        outcome => Ok(outcome),
    }
}
