//! Fences a site when the other one has begun a newer generation.

use std::ops::ControlFlow::{self, Break, Continue};

use super::record::current;
use crate::{
    decide::{
        action::{Action, Write},
        fencing,
        view::{Verdict, View},
    },
    diagnostics::reason::Reason,
    observation::{Cluster, Dcs},
    wire::{Mode, SiteRecord},
};

fn is_superseded(view: &View<'_>, record: &SiteRecord) -> bool {
    view.memory.site.theirs > Some(record.generation)
}

/// No member of such a site, or of a standby cluster, accepts writes or keeps a lease. This needs no ZooKeeper.
pub(in crate::decide) fn fence(view: View<'_>) -> ControlFlow<Verdict, View<'_>> {
    let is_over = match &view.obs.dcs {
        Dcs::Seen(cluster) => {
            current(&view, cluster).is_some_and(|it| it.mode.is_standby() || is_superseded(&view, &it))
        }
        Dcs::Silent { .. } => {
            view.memory.known.as_ref().and_then(|it| it.site.as_ref()).is_some_and(|it| is_superseded(&view, it))
        }
    };
    if is_over && view.obs.may_accept_writes() {
        let actions = fencing::fence(&view);
        return Break(view.verdict(Reason::SiteSuperseded, actions));
    }
    if is_over && view.obs.lease.is_some() {
        return Break(view.verdict(Reason::StandingDown, vec![Action::DisarmWatchdog, Action::ForgetLease]));
    }
    Continue(view)
}

/// Any member records it, because the primary may not reach the other site.
pub(in crate::decide) fn record<'a>(view: View<'a>, cluster: &Cluster) -> ControlFlow<Verdict, View<'a>> {
    let is_due = |it: &SiteRecord| !matches!(it.mode, Mode::Standby | Mode::Fenced) && is_superseded(&view, it);
    let Some((record, theirs)) = current(&view, cluster).filter(is_due).zip(view.memory.site.theirs) else {
        return Continue(view);
    };
    let write = Action::Write(Write::WriteSite { record: record.superseded(theirs) });
    Break(view.verdict(Reason::SiteSuperseded, vec![write]))
}
