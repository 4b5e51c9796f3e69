//! Which primary a standby cluster follows. Recording that primary's history is the decision to rewind to it.

use super::record::other_site;
use crate::{
    decide::view::View,
    observation::{Cluster, Postgres},
    types::lsn::{Switch, TimelineHistory},
    wire::{Mode, rest::SitePrimary},
};

/// The source's current primary.
pub(in crate::decide) fn offered<'a>(view: &View<'a>, cluster: &Cluster) -> Result<&'a SitePrimary, String> {
    let report = other_site(view, cluster)?;
    let primary = report.primary.as_ref().ok_or("the source has no primary")?;
    let is_old = report
        .record
        .as_ref()
        .zip(cluster.site.as_ref())
        .is_some_and(|(theirs, ours)| theirs.generation < ours.generation);
    let is_chosen = !view.settings.paired && cluster.site.as_ref().is_some_and(|site| site.rejoin);
    if is_old || cluster.history.switches.end_of(primary.timeline).is_some() && !is_chosen {
        return Err(format!("{} is a former primary, on timeline {}", primary.address, primary.timeline));
    }
    Ok(primary)
}

/// The same, once its history is the cluster's.
pub(in crate::decide) fn accepted<'a>(view: &View<'a>, cluster: &Cluster) -> Option<&'a SitePrimary> {
    let history = &cluster.history;
    let end = |switch: &Switch| (switch.parent, switch.switched_at);
    offered(view, cluster).ok().filter(|it| {
        cluster.mode() == Mode::Standby
            && history.newest == Some(it.timeline)
            && !history.guessed
            && history.switches.0.iter().map(end).eq(it.history.0.iter().map(end))
    })
}

/// Why following this primary needs an operator's consent. A failover at the source discards only the WAL that was in flight; after
/// anything else, this site may have the only copy of commits.
pub(in crate::decide) fn divergence(view: &View<'_>, cluster: &Cluster, source: &SitePrimary) -> Option<String> {
    let recorded = cluster.history.timeline();
    let last = |history: &TimelineHistory| history.0.last().map(|switch| (switch.parent, switch.switched_at));
    let begins = last(&cluster.history.switches).zip(last(&source.history)).filter(|_| !cluster.history.is_guess());
    if recorded == source.timeline && begins.is_some_and(|(ours, theirs)| ours != theirs) {
        return Some(format!("its timeline {recorded} is not the one that this site has followed"));
    }
    let timeline = match &view.obs.postgres {
        Postgres::Running(running) => running.timeline.max(recorded),
        _ => recorded,
    };
    let end = view.obs.postgres.standby().map_or(cluster.status.optime, |it| it.position().max(cluster.status.optime));
    let (_, fork) = cluster.history.switches.fork_point(timeline, &source.history, source.timeline)?;
    match end.ahead_of(fork) {
        0 => None,
        _ if source.restored > Some(timeline) => {
            Some(format!("it was restored to {fork}, and this site has WAL up to {end}"))
        }
        // A shutdown pads the last segment.
        lost => (lost > view.settings.handover_lag_bytes.saturating_mul(2))
            .then(|| format!("it lacks this site's WAL from {fork} to {end}")),
    }
}
