//! The effective settings, the environment, and the durability of a commit.

use pgha_behavior::Difference;

use super::sides::Move;
use crate::output::event::Failure;

pub(super) async fn differences(_move: &Move<'_>) -> Result<Vec<Difference>, Failure> {
    std::future::ready(Ok(Vec::new())).await
}
