//! Runs the form of `pgha-install restore` that its arguments ask for.

use super::args::RestoreArgs;
use super::{cluster, database, removal, restore_test, side_copy, tables};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;

pub(crate) async fn run(context: &Context, arguments: &RestoreArgs) -> Result<Outcome, CommandError> {
    let (request, host) = (arguments.request(), arguments.host.as_deref());
    if let Some(selection) = arguments.database() {
        return Box::pin(database::run(context, request, host, &selection)).await;
    }
    match (request, &arguments.copy, arguments.tables()) {
        (Some(request), Some(host), _) => side_copy::run(context, &request, host).await,
        (Some(request), None, Some(selection)) => Box::pin(tables::run(context, &request, host, &selection)).await,
        (Some(request), None, None) => cluster::run(context, &request, host).await,
        (None, ..) if arguments.test => restore_test::run(context, host).await,
        (None, ..) => removal::run(context, host).await,
    }
}
