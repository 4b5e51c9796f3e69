//! Keeps `pgha/site` in step with the configuration and with the other site.

use crate::{
    decide::view::View,
    observation::Cluster,
    wire::{Generation, Initialize, Mode, Parity, SiteRecord, rest::SiteReport},
};

/// The other site's report, if it responds and has this cluster's data.
pub(in crate::decide) fn other_site<'a>(view: &View<'a>, cluster: &Cluster) -> Result<&'a SiteReport, String> {
    let other = view.obs.other_site.as_ref().ok_or("agent.toml has no section [site]")?;
    let own = match cluster.initialize {
        Initialize::Done(id) => Some(id),
        Initialize::Absent | Initialize::Begun => view.settings.adoption.system_id.or(view.obs.postgres.system_id()),
    };
    match (other.report.system_id, own) {
        (None, _) => {
            Err(other.failure.clone().unwrap_or_else(|| "the other site has reported no database yet".to_owned()))
        }
        (Some(theirs), Some(own)) if theirs != own => {
            Err(format!("the other site has the system identifier {theirs}, and this one has {own}"))
        }
        _ => Ok(&other.report),
    }
}

/// Whether the other site is handing over to this one.
pub(in crate::decide) fn is_switching(view: &View<'_>, cluster: &Cluster) -> bool {
    cluster.site.as_ref().is_some_and(|it| it.awaited.is_some())
        || other_site(view, cluster).is_ok_and(|it| it.record.as_ref().is_some_and(|it| it.mode == Mode::Demoting))
}

/// Whether this agent has yet to ask for the other site's generation. Its host may have been down during a promotion there.
pub(in crate::decide) fn is_unchecked(view: &View<'_>) -> bool {
    view.settings.paired && view.obs.other_site.as_ref().is_some_and(|it| it.checked < view.memory.site.online_since)
}

/// The record, or the first one of a cluster that has just got a second site.
pub(super) fn current(view: &View<'_>, cluster: &Cluster) -> Option<SiteRecord> {
    let first = || match view.obs.other_site.as_ref().and_then(|it| it.report.record.as_ref()).map(|it| it.parity) {
        Some(Parity::Odd) => SiteRecord::new(Mode::Primary, Generation(0), Parity::Even),
        Some(Parity::Even) | None => SiteRecord::new(Mode::Primary, Generation(1), Parity::Odd),
    };
    Option::clone(&cluster.site).or_else(|| view.settings.is_followed().then(first))
}

/// What the leader must write to the znode, if anything.
pub(in crate::decide) fn outdated(view: &View<'_>, cluster: &Cluster) -> Option<SiteRecord> {
    let mut record = SiteRecord { paired: view.settings.is_followed(), ..current(view, cluster)? };
    // A source without agents has no generation. Its new timeline shows that it was promoted.
    record.token.take_if(|token| !view.settings.paired && cluster.history.timeline() > token.timeline);
    if let Some(theirs) = other_site(view, cluster).ok().and_then(|it| it.record.as_ref()) {
        let (is_newer, is_theirs) = (theirs.generation > record.generation, theirs.parity.owns(theirs.generation));
        let follows = matches!(record.mode, Mode::Standby | Mode::Fenced) && is_theirs;
        if follows && theirs.generation >= record.generation && !theirs.mode.is_standby() {
            record.parity = theirs.parity.opposite();
        }
        if follows && is_newer && record.parity != theirs.parity {
            record = record.superseded(theirs.generation);
        } else if is_newer && record.mode == Mode::Primary && !is_theirs && record.parity != theirs.parity {
            // This site was rebuilt from a backup, and the other one remembers its generation.
            record.generation = theirs.generation;
        }
    }
    let is_stored = cluster.site.version.is_some() && !cluster.site.unreadable;
    (!is_stored || cluster.site.as_ref() != Some(&record)).then_some(record)
}
