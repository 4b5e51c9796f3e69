//! The standbys that may be promoted according to the znode `sync`, and the quorum that makes this safe.

use std::collections::BTreeSet;

use super::names::StandbyNames;
use crate::types::name::{NodeName, StreamName};
use crate::wire::ClusterSettings;

/// The standbys that may take over, and how many votes each needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Voters {
    pub(super) standbys: BTreeSet<NodeName>,
    pub(super) quorum: usize,
}

impl Voters {
    /// If the quorum is unreachable, no standby is eligible.
    pub(super) fn new(standbys: BTreeSet<NodeName>, quorum: usize) -> Self {
        if quorum < standbys.len() { Self { standbys, quorum } } else { Self::default() }
    }

    /// The smallest quorum that is safe for `standbys` under the setting `names`.
    pub(super) fn least(standbys: &BTreeSet<NodeName>, names: &StandbyNames) -> usize {
        match names {
            StandbyNames::Nothing => standbys.len(),
            // No commit is ever acknowledged.
            StandbyNames::Nobody => 0,
            StandbyNames::Of(_, count, waited_for) => {
                let others = waited_for.iter().filter(|stream| !standbys.contains(stream.member())).count();
                (standbys.len() + others).saturating_sub((*count).min(waited_for.len()))
            }
        }
    }

    pub(super) fn fit(&self, names: &StandbyNames) -> bool {
        self.standbys.is_empty() || Self::least(&self.standbys, names) <= self.quorum
    }

    /// A value of `sync` that may replace this one at any time, and is safe under both settings. An added voter may
    /// lack earlier commits, so each raises the quorum by one. Removing a voter changes nothing.
    pub(super) fn between(&self, shown: &StandbyNames, target: &StandbyNames, wanted: &BTreeSet<NodeName>) -> Self {
        let with = |standbys: BTreeSet<NodeName>| {
            let new = standbys.difference(&self.standbys).count();
            let least = Self::least(&standbys, shown).max(Self::least(&standbys, target));
            let quorum = least.max(self.quorum + new);
            Self::new(standbys, quorum)
        };
        let all = with(wanted.clone());
        if all.standbys.is_empty() { with(self.standbys.intersection(wanted).cloned().collect()) } else { all }
    }

    /// Whether the setting can change to `target` without a moment in which there is no failover candidate.
    pub(super) fn keeps_a_candidate(
        &self,
        shown: &StandbyNames,
        target: &StandbyNames,
        wanted: &BTreeSet<NodeName>,
    ) -> bool {
        self.standbys.is_empty() || self.fit(target) || !self.between(shown, target, wanted).standbys.is_empty()
    }

    /// The standbys and the setting for the next step, chosen so that there is always a failover candidate, if
    /// possible.
    pub(super) fn route(
        &self,
        settings: &ClusterSettings,
        shown: &StandbyNames,
        wanted: BTreeSet<StreamName>,
    ) -> (BTreeSet<StreamName>, StandbyNames) {
        let direct = StandbyNames::wanted(settings, &wanted, shown);
        if self.keeps_a_candidate(shown, &direct, &owners(&wanted)) {
            return (wanted, direct);
        }
        // First remove the standbys that have left, and add the new ones afterwards.
        let staying: BTreeSet<_> = wanted.iter().filter(|it| self.standbys.contains(it.member())).cloned().collect();
        let fewer = StandbyNames::wanted(settings, &staying, shown);
        if !staying.is_empty() && self.keeps_a_candidate(shown, &fewer, &owners(&staying)) {
            return (staying, fewer);
        }
        if settings.synchronous_mode_strict {
            // Commits also wait for the standbys that have left, until others have every commit. Strict mode allows
            // that.
            let come = owners(&wanted);
            let left = shown.streams().filter(|it| self.standbys.contains(it.member()) && !come.contains(it.member()));
            let all: BTreeSet<_> = left.chain(&wanted).cloned().collect();
            return (wanted, StandbyNames::counted(all.len(), all, shown));
        }
        (wanted, direct)
    }
}

/// The members that these names belong to.
pub(super) fn owners(streams: &BTreeSet<StreamName>) -> BTreeSet<NodeName> {
    streams.iter().map(|stream| stream.member().clone()).collect()
}
