//! The standbys that may take over, and how many others each has to ask.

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
    /// So many votes can never be had: nobody may take over.
    pub(super) fn new(standbys: BTreeSet<NodeName>, quorum: usize) -> Self {
        if quorum < standbys.len() { Self { standbys, quorum } } else { Self::default() }
    }

    /// The least quorum with which `standbys` fit what Postgres waits for.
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

    /// A record that can follow this one at any time and fits both settings. A member that is added to the voters may lack what
    /// was acknowledged before, so each raises the quorum by one; who is taken off them changes nothing.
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

    /// Whether Postgres can be told to wait for `target` without a moment in which nobody may take over.
    pub(super) fn keeps_a_candidate(
        &self,
        shown: &StandbyNames,
        target: &StandbyNames,
        wanted: &BTreeSet<NodeName>,
    ) -> bool {
        self.standbys.is_empty() || self.fit(target) || !self.between(shown, target, wanted).standbys.is_empty()
    }

    /// The standbys to get to in this step, and what Postgres is to wait for: a way on which somebody may take over at any time,
    /// where there is one.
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
        // First without those that have left; those that have come are added after that.
        let staying: BTreeSet<_> = wanted.iter().filter(|it| self.standbys.contains(it.member())).cloned().collect();
        let fewer = StandbyNames::wanted(settings, &staying, shown);
        if !staying.is_empty() && self.keeps_a_candidate(shown, &fewer, &owners(&staying)) {
            return (staying, fewer);
        }
        if settings.synchronous_mode_strict {
            // Commits wait for those that have left, too, until others have everything. In strict mode they may wait.
            let come = owners(&wanted);
            let left = shown.streams().filter(|it| self.standbys.contains(it.member()) && !come.contains(it.member()));
            let all: BTreeSet<_> = left.chain(&wanted).cloned().collect();
            return (wanted, StandbyNames::counted(all.len(), all, shown));
        }
        (wanted, direct)
    }
}

/// Those whose standbys these are.
pub(super) fn owners(streams: &BTreeSet<StreamName>) -> BTreeSet<NodeName> {
    streams.iter().map(|stream| stream.member().clone()).collect()
}
