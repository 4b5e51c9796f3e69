//! `pooler`: has an agent act on the poolers of all balancers.

use pgha_core::wire::rest::ReconnectBody;

use crate::agents::ask_any;
use crate::cli::Pooler;
use crate::failure::Failure;
use crate::screen;
use crate::settings::Settings;

/// `pghactl pooler`.
pub(super) async fn pooler(settings: &Settings, arguments: &Pooler) -> Result<(), Failure> {
    let Pooler::Reconnect { database } = arguments;
    let credentials = settings.credentials()?;
    let body = &ReconnectBody { database: database.clone() };
    let answer =
        ask_any(None, settings, &credentials, |agent| async move { agent.reconnect_poolers(body).await }).await?;
    Ok(screen::say(&answer.text)?)
}
