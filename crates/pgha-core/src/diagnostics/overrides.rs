//! Tracks when a parameter that pgha manages was overridden, and which WAL was written meanwhile.
//!
//! pgha's guarantees depend on the parameters that it manages ([`crate::postgres::parameters::OWNED_PARAMETERS`]).
//! `ALTER SYSTEM`, the command line or an edited file can override them. The agent observes their effective values in
//! `pg_settings`, and restores its own if a reload can.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::observation::{Origin, RunningSetting};
use crate::types::lsn::Lsn;
use crate::types::time::{Instant, Millis};

/// How long an override is still reported after it was removed.
const REPORTED_FOR: Millis = Millis::from_secs(3600);

/// A period in which a parameter did not have pgha's value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// The overriding value.
    pub value: String,
    /// Where it came from.
    pub by: Origin,
    /// When pgha's value was last seen in effect, if known.
    #[serde(default)]
    pub since: Option<Instant>,
    /// The end of the flushed WAL at that time, on a primary.
    pub from: Option<Lsn>,
    /// The end of the flushed WAL when the override was last in effect, on a primary.
    pub to: Option<Lsn>,
    /// When pgha's value was seen again.
    pub ended: Option<Instant>,
}

/// The overrides of the last hour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OverrideHistory {
    /// Keyed by parameter name.
    pub by_setting: BTreeMap<String, Override>,
    /// The end of a primary's flushed WAL at the previous observation.
    last_flushed: Option<Lsn>,
}

/// The WAL that a primary may not have archived while its archive command was overridden.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unarchived {
    /// When pgha's command was last seen in effect, if known. WAL that was waiting to be archived then is older than
    /// `from`.
    pub since: Option<Instant>,
    /// The end of the flushed WAL at that time.
    pub from: Lsn,
    /// The end of the flushed WAL when pgha's command was seen again.
    pub to: Lsn,
}

impl OverrideHistory {
    /// Records an observation of a running server. `flushed` is the end of a primary's WAL, and `last` the time of the
    /// previous observation.
    pub fn learn(&mut self, settings: &[RunningSetting], flushed: Option<Lsn>, last: Option<Instant>, now: Instant) {
        let overridden = |name: &str| settings.iter().any(|it| it.name == name && it.is_overridden());
        for (_, episode) in
            self.by_setting.iter_mut().filter(|(name, episode)| episode.ended.is_none() && !overridden(name))
        {
            episode.ended = Some(now);
            episode.to = flushed.or(episode.to);
        }
        for setting in settings.iter().filter(|setting| setting.is_overridden()) {
            let from = self.last_flushed.or(flushed);
            let (value, by) = (&setting.value, &setting.origin);
            let fresh =
                || Override { value: value.clone(), by: by.clone(), since: last, from, to: flushed, ended: None };
            let episode = self.by_setting.entry(setting.name.clone()).or_insert_with(fresh);
            if episode.ended.is_some() {
                *episode = fresh();
            }
            episode.value.clone_from(&setting.value);
            episode.by.clone_from(&setting.origin);
            episode.to = flushed.or(episode.to);
        }
        self.by_setting.retain(|_, it| it.ended.is_none_or(|ended| now.since(ended) < REPORTED_FOR));
        self.last_flushed = flushed;
    }

    /// The WAL that may be missing from the archive. It is returned once, when pgha's archive command is restored.
    pub fn unarchived(&self, before: &Self) -> Option<Unarchived> {
        ["archive_command", "archive_library"].into_iter().find_map(|name| {
            let episode = self.by_setting.get(name).filter(|episode| episode.ended.is_some())?;
            let went_on = before.by_setting.get(name).is_some_and(|earlier| earlier.ended.is_none());
            let (from, to) = went_on.then_some(episode.from.zip(episode.to)).flatten()?;
            Some(Unarchived { since: episode.since, from, to })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::Expected;

    fn archiving(value: &str, origin: Origin) -> RunningSetting {
        let (name, expected) = ("archive_command".to_owned(), Expected::Value("put %p".to_owned()));
        RunningSetting { name, value: value.to_owned(), expected, origin, needs_restart: false }
    }

    #[test]
    fn an_override_records_the_wal_written_during_it() {
        let mut episodes = OverrideHistory::default();
        let look = |episodes: &mut OverrideHistory, overridden: bool, flushed, at: u64| {
            let before = episodes.clone();
            let settings = if overridden { vec![archiving("/bin/true", Origin::AlterSystem)] } else { vec![] };
            let last = at.checked_sub(1000).map(Instant);
            episodes.learn(&settings, Some(Lsn(flushed)), last, Instant(at));
            episodes.unarchived(&before)
        };
        assert_eq!(look(&mut episodes, false, 10, 0), None);
        assert_eq!(look(&mut episodes, true, 20, 1000), None);
        assert_eq!(look(&mut episodes, true, 30, 2000), None);
        assert_eq!(
            look(&mut episodes, false, 40, 3000),
            Some(Unarchived { since: Some(Instant(0)), from: Lsn(10), to: Lsn(40) })
        );
        assert_eq!(look(&mut episodes, false, 50, 4000), None, "it is returned once");
        assert_eq!(episodes.by_setting["archive_command"].to, Some(Lsn(40)));
        assert_eq!(look(&mut episodes, true, 60, 5000), None);
        assert_eq!(episodes.by_setting["archive_command"].from, Some(Lsn(50)), "a new one");
        look(&mut episodes, false, 70, 6000);
        look(&mut episodes, false, 80, 6000 + REPORTED_FOR.0);
        assert!(episodes.by_setting.is_empty());
    }
}
