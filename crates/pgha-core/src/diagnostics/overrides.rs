//! Settings of the running server that are not as pgha wrote them, and what that cost.
//!
//! What pgha promises stands on settings that it owns ([`crate::postgres::parameters::OWNED_PARAMETERS`]). `ALTER SYSTEM`, the command line
//! or an edited file can override them. The agent reports how they *run* (`pg_settings`), and restores its own where a reload
//! does that; here is told which run otherwise, who set them, and which stretch of WAL was written meanwhile.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::observation::SynchronousCommit;
use crate::types::lsn::Lsn;
use crate::types::time::{Instant, Millis};

/// A setting of the running server that is worth a look.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningSetting {
    /// Its name, in lower case.
    pub name: String,
    /// Its value, as `pg_settings.reset_val` shows it: what a new session has.
    pub value: String,
    /// What it has to be.
    pub expected: Expected,
    /// Where the value comes from.
    pub origin: Origin,
    /// A reload does not change it.
    #[serde(default)]
    pub needs_restart: bool,
}

/// What a setting has to be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expected {
    /// pgha owns it, and wrote this value.
    Value(String),
    /// pgha owns it, and whatever a file of the agent says is right.
    FromAgent,
    /// It is the user's own.
    Anything,
}

/// Where a value comes from (`pg_settings.source` and `sourcefile`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// It is built in.
    Default,
    /// A file that the agent writes.
    Agent,
    /// `postgresql.auto.conf`.
    AlterSystem,
    /// Another file.
    File(String),
    /// Anything else, in the words of Postgres: `command line`, `environment variable`, `database`, `user`.
    Other(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("the built-in default"),
            Self::Agent => f.write_str("an edit of a file that pgha manages"),
            Self::AlterSystem => f.write_str("ALTER SYSTEM"),
            Self::File(path) => f.write_str(path),
            Self::Other(words) => f.write_str(words),
        }
    }
}

impl RunningSetting {
    /// Whether somebody has overridden what pgha wrote. A value of its own that waits for a restart is none of that.
    pub fn is_overridden(&self) -> bool {
        let by_agent = matches!(self.origin, Origin::Default | Origin::Agent);
        match &self.expected {
            Expected::Value(value) => *value != self.value && !(by_agent && self.needs_restart),
            Expected::FromAgent => !by_agent,
            Expected::Anything => false,
        }
    }

    /// Whether the value that pgha wrote waits for a restart.
    pub fn awaits_restart(&self) -> bool {
        let differs = matches!(&self.expected, Expected::Value(value) if *value != self.value);
        differs && self.needs_restart && !self.is_overridden()
    }

    /// Whether a file that is written anew, and a reload, undo it.
    pub fn can_be_undone(&self) -> bool {
        self.is_overridden() && !self.needs_restart && !matches!(self.origin, Origin::Other(_))
    }
}

/// How long an override is told of after it was undone.
const TOLD_FOR: Millis = Millis::from_secs(3600);

/// A time during which a setting ran otherwise than pgha wrote it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// What was in force.
    pub value: String,
    /// Where it came from.
    pub by: Origin,
    /// When pgha's own value was last seen in force; `None` where this is not known.
    #[serde(default)]
    pub since: Option<Instant>,
    /// The end of the flushed WAL at that time, on a primary.
    pub from: Option<Lsn>,
    /// The end of the flushed WAL when the other value was last in force, on a primary.
    pub to: Option<Lsn>,
    /// When pgha's own was seen again.
    pub ended: Option<Instant>,
}

/// The overrides of the last hour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Episodes {
    /// By the name of the setting.
    pub by_setting: BTreeMap<String, Episode>,
    /// The end of a primary's flushed WAL at the last look.
    last_flushed: Option<Lsn>,
}

/// What a primary may not have archived, because somebody else's command did that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unarchived {
    /// When pgha's own command was last seen in force; `None` where this is not known. WAL that waited then was written earlier.
    pub since: Option<Instant>,
    /// The end of the flushed WAL at that time.
    pub from: Lsn,
    /// The end of the flushed WAL when pgha's own was seen again.
    pub to: Lsn,
}

impl Episodes {
    /// Takes note of a look at a running server; `flushed` is the end of a primary's WAL. `last`: when this member looked before.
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
                || Episode { value: value.clone(), by: by.clone(), since: last, from, to: flushed, ended: None };
            let episode = self.by_setting.entry(setting.name.clone()).or_insert_with(fresh);
            if episode.ended.is_some() {
                *episode = fresh();
            }
            episode.value.clone_from(&setting.value);
            episode.by.clone_from(&setting.origin);
            episode.to = flushed.or(episode.to);
        }
        self.by_setting.retain(|_, it| it.ended.is_none_or(|ended| now.since(ended) < TOLD_FOR));
        self.last_flushed = flushed;
    }

    /// What may not be in the archive, once the command that was to put it there is pgha's own again.
    pub fn unarchived(&self, before: &Self) -> Option<Unarchived> {
        ["archive_command", "archive_library"].into_iter().find_map(|name| {
            let episode = self.by_setting.get(name).filter(|episode| episode.ended.is_some())?;
            let went_on = before.by_setting.get(name).is_some_and(|earlier| earlier.ended.is_none());
            let (from, to) = went_on.then_some(episode.from.zip(episode.to)).flatten()?;
            Some(Unarchived { since: episode.since, from, to })
        })
    }
}

/// Why a value of a setting that is the user's own makes pgha's promises worth less; `None` where it does not.
pub fn weakness(name: &str, value: &str, synchronous: bool) -> Option<&'static str> {
    let zero = value == "0";
    Some(match (name, value) {
        ("fsync", "off") => "a power failure can corrupt the data directory",
        ("full_page_writes", "off") => "a power failure can leave torn pages that recovery cannot repair",
        ("zero_damaged_pages" | "ignore_checksum_failure" | "ignore_invalid_pages", "on") => {
            "data corruption is ignored"
        }
        ("data_sync_retry", "on") => "a write that the disk has lost can be reported as successful",
        ("synchronous_commit", _) if synchronous && SynchronousCommit::parse(value).is_some_and(|it| !it.waits()) => {
            "commits do not wait for a standby, although synchronous_mode is on: a failover can lose them"
        }
        ("wal_receiver_status_interval", _) if zero => {
            "standbys send no status updates, so synchronous commits are blocked"
        }
        ("wal_sender_timeout" | "wal_receiver_timeout", _) if zero => "dead replication connections are not detected",
        _ => return None,
    })
}

/// Why the agent could not read in the log why Postgres has ended: it looks there for English words in plain lines.
pub fn silence(name: &str, value: &str) -> Option<&'static str> {
    let value = value.to_ascii_lowercase();
    let is_english = || ["c", "posix", "en"].iter().any(|begin| value.split(['_', '.', '-']).next() == Some(begin));
    match name {
        "lc_messages" if !value.is_empty() && !is_english() => {
            Some("pgha can diagnose a crash only from an English log; set it for individual roles instead")
        }
        "log_destination" if !value.contains("stderr") => {
            Some("pgha can diagnose a crash only from `stderr`; add that destination")
        }
        "log_min_messages" if ["fatal", "panic"].contains(&value.as_str()) => {
            Some("the log no longer shows why PostgreSQL exited")
        }
        _ => None,
    }
}

/// Settings of which a standby must have at least as much as its primary; without, its replay pauses
/// (`CheckRequiredParameterValues`).
pub const CAPACITIES: [&str; 5] = [
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
];

/// The names that [`weakness`] knows.
pub const WATCHED: &[&str] = &[
    "data_sync_retry",
    "fsync",
    "full_page_writes",
    "ignore_checksum_failure",
    "ignore_invalid_pages",
    "synchronous_commit",
    "wal_receiver_status_interval",
    "wal_receiver_timeout",
    "wal_sender_timeout",
    "zero_damaged_pages",
];

#[cfg(test)]
mod tests {
    use super::*;

    fn archiving(value: &str, origin: Origin) -> RunningSetting {
        let (name, expected) = ("archive_command".to_owned(), Expected::Value("put %p".to_owned()));
        RunningSetting { name, value: value.to_owned(), expected, origin, needs_restart: false }
    }

    #[test]
    fn an_override_is_what_somebody_else_set() {
        assert!(!archiving("put %p", Origin::Agent).is_overridden());
        assert!(archiving("/bin/true", Origin::AlterSystem).can_be_undone());
        assert!(archiving("/bin/true", Origin::Agent).can_be_undone(), "the file was edited");
        let by_command_line = archiving("/bin/true", Origin::Other("command line".to_owned()));
        assert!(by_command_line.is_overridden() && !by_command_line.can_be_undone());
        let waits = RunningSetting { needs_restart: true, ..archiving("get %p", Origin::Agent) };
        assert!(!waits.is_overridden() && waits.awaits_restart(), "a new value of pgha's own waits for a restart");
        assert!(!archiving("put %p", Origin::Agent).awaits_restart());
        let expecting = |expected| RunningSetting { expected, ..archiving("x", Origin::AlterSystem) };
        assert!(expecting(Expected::FromAgent).is_overridden());
        assert!(!expecting(Expected::Anything).is_overridden(), "it is the user's own");
    }

    #[test]
    fn an_episode_has_the_wal_that_was_written_in_it() {
        let mut episodes = Episodes::default();
        let look = |episodes: &mut Episodes, overridden: bool, flushed, at: u64| {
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
        assert_eq!(look(&mut episodes, false, 50, 4000), None, "it is told once");
        assert_eq!(episodes.by_setting["archive_command"].to, Some(Lsn(40)));
        assert_eq!(look(&mut episodes, true, 60, 5000), None);
        assert_eq!(episodes.by_setting["archive_command"].from, Some(Lsn(50)), "a new one");
        look(&mut episodes, false, 70, 6000);
        look(&mut episodes, false, 80, 6000 + TOLD_FOR.0);
        assert!(episodes.by_setting.is_empty());
    }

    #[test]
    fn what_hides_the_last_words_of_postgres_is_known() {
        for (name, plain, silent) in [
            ("lc_messages", &["", "C", "C.UTF-8", "POSIX", "en_US.UTF-8"][..], &["de_DE.UTF-8", "cs_CZ"][..]),
            ("log_destination", &["stderr", "csvlog, STDERR"], &["csvlog", "syslog,jsonlog"]),
            ("log_min_messages", &["debug1", "error", "log"], &["fatal", "panic"]),
        ] {
            assert!(plain.iter().all(|value| silence(name, value).is_none()), "{name}");
            assert!(silent.iter().all(|value| silence(name, value).is_some()), "{name}");
        }
    }

    #[test]
    fn every_watched_setting_has_a_weak_value() {
        for name in WATCHED {
            assert!(["off", "on", "0"].iter().any(|value| weakness(name, value, true).is_some()), "{name}");
        }
        assert_eq!(weakness("synchronous_commit", "off", false), None);
        for (value, weak) in [("LOCAL", true), ("false", true), ("on", false), ("remote_write", false)] {
            assert_eq!(weakness("synchronous_commit", value, true).is_some(), weak, "{value}");
        }
    }
}
