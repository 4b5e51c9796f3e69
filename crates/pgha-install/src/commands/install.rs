//! `pgha-install INVENTORY`: installs the cluster, or applies changes of the inventory to it.

use super::support::context::Context;
use super::support::converge::converge;
use super::support::error::CommandError;
use crate::engine::outcome::Outcome;

pub(crate) async fn run(context: &Context) -> Result<Outcome, CommandError> {
    converge(context, &context.blueprint()?).await
}
