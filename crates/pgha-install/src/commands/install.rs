//! `pgha-install INVENTORY`: installs the cluster, or applies changes of the inventory to it.

use super::support::context::Context;
use super::support::converge::converge;
use super::support::error::CommandError;
use crate::engine::outcome::Outcome;

pub(crate) async fn run(context: &Context, takes_over_repository: bool) -> Result<Outcome, CommandError> {
    let mut blueprint = context.blueprint()?;
    if takes_over_repository && blueprint.cluster.s3().is_none() {
        return Err(CommandError::usage("the inventory has no [archive.s3]; omit --take-over-repository"));
    }
    blueprint.claim.takes_over = takes_over_repository;
    converge(context, &blueprint).await
}
