//! The counters of disturbances that were ridden out.

use pgha_core::diagnostics::disturbance::{Cause, Total};

use super::exposition::Exposition;
use crate::context::Context;

/// Every cause has a sample from the start, because Prometheus would miss the first increase of a new series.
pub(super) fn render(out: &mut Exposition, context: &Context) {
    let totals = Cause::ALL.map(|cause| (cause.code(), context.disturbances.lock().history.total(cause)));
    let mut counters = |name, help, value: fn(Total) -> u64| {
        out.counters(name, help, "cause", totals.map(|(cause, total)| (cause, value(total))));
    };
    counters("pgha_disturbances_total", "Disturbances that this member rode out since its boot.", |it| it.count);
    counters("pgha_disturbance_milliseconds_total", "Duration of the disturbances ridden out.", |it| it.duration.0);
    counters("pgha_frozen_milliseconds_total", "Time that PostgreSQL was frozen in disturbances ridden out.", |it| {
        it.frozen.0
    });
}
