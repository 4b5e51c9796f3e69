//! Compares the behavior of both sides before a move.

mod logins;
mod outside;
mod settings;
mod sides;

use pgha_behavior::Difference;

pub(crate) use self::sides::Move;
use crate::output::event::Failure;

/// Carries over what can be, and returns the rest.
pub(crate) async fn differences(it: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    // Libraries and dictionaries may need the environment, which is carried over with the settings.
    let mut all = Box::pin(settings::differences(it)).await?;
    all.extend(Box::pin(outside::differences(it)).await?);
    all.extend(Box::pin(logins::differences(it)).await?);
    Ok(all)
}
