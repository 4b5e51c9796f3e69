//! Tracks the standbys that could not take over, so that others become synchronous in their place.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::observation::{Cluster, Member};
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};

/// A shorter fault, such as a restart of the guard, changes nothing.
const CONFIRMATION_TIME: Millis = Millis::from_secs(2);
/// A fault that comes and goes must not hand the role back and forth.
const RECOVERY_TIME: Millis = Millis::from_secs(15);

/// How good a successor a standby is, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fitness {
    /// Nothing is known against it.
    #[default]
    Fit,
    /// Its promotion would lose a logical slot.
    LacksSlots,
    /// It was unfit a moment ago.
    Recovering,
    /// It could take over, but not restart.
    CannotStart,
    /// It could not take over.
    CannotLead,
}

impl Fitness {
    fn of(member: &Member, has_slots: bool) -> Self {
        match (member.can_lead, member.cannot_start) {
            (false, _) => Self::CannotLead,
            (true, true) => Self::CannotStart,
            (true, false) if has_slots => Self::Fit,
            (true, false) => Self::LacksSlots,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Track {
    announced: Fitness,
    since: Instant,
    counted: Fitness,
}

/// The standbys that are unfit, or recently were.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UnfitStandbys(BTreeMap<NodeName, Track>);

impl UnfitStandbys {
    /// Records one observation of the members.
    pub(crate) fn update(&mut self, cluster: &Cluster, now: Instant) {
        let standbys = cluster.members.iter().filter(|(_, member)| !member.is_primary && !member.nofailover);
        let tracks = standbys.filter_map(|(name, member)| {
            let (announced, known) = (Fitness::of(member, cluster.has_all_copies(name)), self.0.get(name));
            let since = known.filter(|it| it.announced == announced).map_or(now, |it| it.since);
            let counted = match (announced, known.map_or(Fitness::Fit, |it| it.counted)) {
                (Fitness::Fit, before) if before <= Fitness::LacksSlots || now.since(since) >= RECOVERY_TIME => {
                    return None;
                }
                (Fitness::Fit, _) => Fitness::Recovering,
                (_, before) if now.since(since) < CONFIRMATION_TIME => before,
                _ => announced,
            };
            Some((name.clone(), Track { announced, since, counted }))
        });
        self.0 = tracks.collect();
    }

    pub(crate) fn counted(&self) -> BTreeMap<NodeName, Fitness> {
        self.0.iter().map(|(name, track)| (name.clone(), track.counted)).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
