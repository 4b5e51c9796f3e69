//! Prometheus metrics (`GET /metrics`): Patroni's names, so that existing dashboards work, and pgha's own.

mod diagnostics;
mod member;
mod restore_test;
mod slots;
mod zookeeper;

use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

/// All metrics in the Prometheus text format.
pub(super) fn render(context: &Context, published: &StatusSnapshot) -> String {
    let config = &context.config;
    [
        member::render(context, published),
        zookeeper::render(config, published),
        slots::render(config, published),
        restore_test::render(config, context.restore_test.get().as_ref()),
        diagnostics::render(config, published),
    ]
    .concat()
}
