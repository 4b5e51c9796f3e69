//! The metrics of how warm a standby's page cache is.

use super::exposition::Exposition;
use crate::context::Context;

pub(super) fn render(out: &mut Exposition, context: &Context) {
    let warmth = *context.prewarm.warmth.borrow();
    out.gauge(
        "pgha_prewarm_hot_bytes",
        "Size of the primary's hot blocks that this standby keeps in its page cache.",
        Some(warmth.hot_bytes),
    );
    out.gauge(
        "pgha_prewarm_cached_bytes",
        "The part of them that the last complete pass found in the page cache already.",
        Some(warmth.cached_bytes),
    );
}
