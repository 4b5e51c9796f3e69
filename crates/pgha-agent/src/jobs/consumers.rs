//! Reads the logical slots of a diverged data directory before a rewind or a clone removes them.

use crate::context::Context;
use crate::postgres::datadir::slots;
use crate::quarantine::divergence::Divergence;
use crate::system::cancellation::step;

/// Records how far their consumers got, which may be beyond the fork point.
pub(super) async fn record(context: &Context, divergence: Option<&Divergence>) {
    let Some(divergence) = divergence.and_then(Divergence::point) else { return };
    for (slot, confirmed) in step(|| slots::confirmed(&context.config.postgres.data_dir)).await {
        context.consumers().had(slot, divergence.timeline, confirmed);
    }
}
