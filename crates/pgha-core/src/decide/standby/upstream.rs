//! Changes the upstream of this standby (`primary_conninfo`).

use super::feed::Feed;
use crate::{
    decide::{
        action::Action,
        view::{SOON, Verdict, View},
    },
    diagnostics::reason::Reason,
    types::upstream::Upstream,
};

/// Whether the upstream of a starting Postgres should be set again. A slow disk may have delayed the write or completed
/// an earlier one since, and the setting cannot be read until Postgres answers.
pub(super) fn is_unsure_of_upstream(view: &View<'_>) -> bool {
    view.memory.following.follow_ordered.is_some_and(|at| view.now().since(at) >= view.timing().base_ttl())
}

pub(super) fn redirected(view: View<'_>, feed: &Feed<'_>) -> Verdict {
    let reason = Reason::Redirecting { leader: feed.upstream.clone().unwrap_or_else(|| feed.head.clone()) };
    follow(view, reason, feed.upstream.clone())
}

pub(in crate::decide) fn follow(view: View<'_>, reason: Reason, upstream: Option<Upstream>) -> Verdict {
    let now = view.now();
    // A reload cannot override the command line, and a setting that keeps being overridden is not worth more frequent
    // attempts.
    let again = view.memory.following.followed == upstream
        && view.memory.following.follow_ordered.is_some_and(|at| now.since(at) < view.timing().heartbeat);
    if again {
        return view.verdict(reason, vec![]).within(SOON);
    }
    view.memory.following.followed.clone_from(&upstream);
    view.memory.following.follow_ordered = Some(now);
    if upstream.is_some() {
        // It may connect before the next observation.
        view.memory.candidate.detachment = None;
    }
    view.verdict(reason, vec![Action::Follow(upstream)])
}
