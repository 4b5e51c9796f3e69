//! Prometheus metrics (`GET /metrics`): Patroni's names, so that existing dashboards work, and pgha's own.

mod backups;
mod diagnostics;
mod disturbances;
mod exposition;
mod host;
mod member;
mod prewarm;
mod replication;
mod site;
mod slots;
mod zookeeper;

use self::exposition::Exposition;
use crate::context::Context;
use crate::ha_loop::StatusSnapshot;

/// All metrics in the Prometheus text format.
pub(super) fn render(context: &Context, published: &StatusSnapshot) -> String {
    let mut out = Exposition::new(&context.config);
    member::render(&mut out, context, published);
    replication::render(&mut out, context, published);
    prewarm::render(&mut out, context);
    site::render(&mut out, published);
    host::render(&mut out, context, published);
    zookeeper::render(&mut out, published);
    slots::render(&mut out, published);
    backups::render(&mut out, context);
    diagnostics::render(&mut out, published);
    disturbances::render(&mut out, context);
    out.into_text()
}
