//! The configuration files that the agent owns inside the data directory.
//!
//! | file | content | changes |
//! |---|---|---|
//! | `postgresql.base.conf` | what `initdb` wrote | never |
//! | `postgresql.conf` | includes the others; settings of cluster and member | with the settings |
//! | `pgha.sync.conf` | `synchronous_standby_names` | with the synchronous standbys |
//! | `pgha.upstream.conf` | `primary_conninfo`, `primary_slot_name`, a standby's `wal_receiver_timeout` | with the leader |
//! | `pg_hba.conf` | who may connect | with the settings |
//!
//! Three small files instead of one, so that a change of one concern cannot undo another.

pub(crate) mod application_name;
mod archive;
pub(crate) mod auto_conf;
mod bounds;
mod hba;
pub(super) mod line;
mod member_timeouts;
pub(crate) mod restore_gate;
mod running;
#[cfg(test)]
mod tests;
mod upstream;
pub(crate) mod validation;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use pgha_core::config::Config;
use pgha_core::diagnostics::finding::Finding;
use pgha_core::postgres::capacity::{LEAST, RESERVED};
use pgha_core::postgres::parameters::value::{Unit, parse_int};
use pgha_core::postgres::parameters::{OWNED_PARAMETERS, defaults};
use pgha_core::types::lsn::SegmentSize;
use pgha_host::files;

pub(crate) use self::bounds::Bounds;
use self::bounds::{LOGICAL, listed};
use self::line::{number, number_for, quote, setting_in};
pub(crate) use self::member_timeouts::without_timeout;
pub(crate) use self::upstream::{COPY, Upstream};
use crate::config::reloadable::Live;
use crate::postgres::config::validation::Vetted;
use crate::postgres::datadir::slots;
use restore_gate::Mark;

/// Renders the files of one member.
#[derive(Debug)]
pub(crate) struct Conf {
    config: Config,
    live: Live,
    own_binary: PathBuf,
    kept: Mutex<Kept>,
}

/// What is kept for members, and what the data needs.
#[derive(Debug, Default)]
struct Kept {
    /// Walsenders and slots that they need. It does not shrink: each change is one more restart.
    needed: u32,
    /// What was asked for and is not enough.
    raised: BTreeSet<Finding>,
    asked: Asked,
    /// What starts have taken out of `postgresql.auto.conf`.
    undone: BTreeSet<Finding>,
    /// How long segments of WAL are, by the data directory that was looked at last.
    segments: Option<SegmentSize>,
}

/// What was asked for when the settings were last written.
#[derive(Debug, Default)]
struct Asked {
    /// Of each setting of [`BUILT_IN`], whatever the bounds were within which it was written.
    capacity: BTreeMap<&'static str, u64>,
    /// What of that is more than a primary may run with, and was not written.
    held_back: BTreeMap<String, u64>,
}

/// `postgresql.conf`, and what is otherwise in it than somebody wanted.
struct Rendered {
    text: String,
    /// Settings that would leave members or the agent without a place.
    raised: BTreeSet<Finding>,
    asked: Asked,
}

/// What Postgres 15 has of [`pgha_core::diagnostics::overrides::CAPACITIES`] where no file says otherwise.
const BUILT_IN: [(&str, u64); 5] = [
    ("max_connections", 100),
    ("max_locks_per_transaction", 64),
    ("max_prepared_transactions", 0),
    ("max_wal_senders", 10),
    ("max_worker_processes", 8),
];

/// What `initdb` wrote.
const BASE: &str = "postgresql.base.conf";

/// The standbys that commits wait for.
const SYNC: &str = "pgha.sync.conf";

/// From whom a standby streams.
const UPSTREAM: &str = "pgha.upstream.conf";

/// What stands there.
const UPSTREAM_SETTINGS: [&str; 2] = ["primary_conninfo", "primary_slot_name"];

/// First line of the files that are ours alone.
const HEADER: &str = "# Written by pgha-agent; what is changed here is lost.\n";

impl Conf {
    pub(crate) fn new(config: Config, live: Live) -> io::Result<Self> {
        Ok(Self { config, live, own_binary: std::env::current_exe()?, kept: Mutex::default() })
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on the settings have at least so many walsenders and slots. Says whether that changes them.
    pub(crate) fn keep_places(&self, needed: u32) -> bool {
        let mut kept = self.kept();
        let known = kept.needed.max(LEAST);
        kept.needed = kept.needed.max(needed);
        kept.needed > known
    }

    /// How long segments of WAL are; `None` before the data directory was looked at.
    pub(crate) fn segment_size(&self) -> Option<SegmentSize> {
        self.kept().segments
    }

    /// The data directory says so.
    pub(crate) fn learn_segment_size(&self, size: SegmentSize) {
        self.kept().segments = Some(size);
    }

    /// What is asked for of the settings of which a standby must have as much as its primary; nothing before they were written.
    pub(crate) fn wanted_capacity(&self) -> BTreeMap<&'static str, u64> {
        self.kept().asked.capacity.clone()
    }

    /// What of that this primary does not get yet, because its standbys have less.
    pub(crate) fn held_back(&self) -> BTreeMap<String, u64> {
        self.kept().asked.held_back.clone()
    }

    /// What was written otherwise than it was asked for.
    pub(crate) fn corrected(&self) -> BTreeSet<Finding> {
        let kept = self.kept();
        kept.raised.union(&kept.undone).cloned().collect()
    }

    /// Raises settings that leave members or the agent without a place. Gives those that somebody had asked for.
    fn raise(&self, values: &mut BTreeMap<String, String>) -> BTreeSet<Finding> {
        let (needed, segments) = {
            let kept = self.kept();
            (kept.needed.max(LEAST), kept.segments)
        };
        let mut raised = BTreeSet::new();
        let on_disk = slots::count(&self.config.postgres.data_dir);
        let slots = needed.max(u32::try_from(on_disk).unwrap_or(u32::MAX));
        for (setting, least) in [
            ("max_connections", LEAST),
            ("max_wal_senders", needed),
            ("max_replication_slots", slots),
            ("superuser_reserved_connections", RESERVED),
        ] {
            let Some(value) = values.get_mut(setting) else { continue };
            // What is no number Postgres itself refuses.
            if parse_int(value, None).is_ok_and(|value| i64::from(value) < i64::from(least)) {
                let asked = std::mem::replace(value, least.to_string());
                if defaults::of_agent().all(|default| default != (setting, asked.as_str())) {
                    raised.insert(Finding::PlacesRaised { setting, value: asked, given: least });
                }
            }
        }
        // A server does not start with less WAL than two segments (`ReadControlFile`).
        let two = segments.map_or(0, |size| size.bytes() >> 19);
        for setting in ["min_wal_size", "max_wal_size"] {
            let Some(value) = values.get_mut(setting) else { continue };
            if parse_int(value, Some(Unit::Bytes(1 << 20)))
                .is_ok_and(|value| u64::try_from(value).is_ok_and(|it| it < two))
            {
                *value = format!("{two}MB");
            }
        }
        raised
    }

    fn data(&self, file: &str) -> PathBuf {
        self.config.postgres.data_dir.join(file)
    }

    /// Writes everything for a Postgres that is about to start: what it would not start with goes, whoever has set it.
    pub(crate) fn write_for_start(&self, vetted: &Vetted, bounds: &Bounds) -> io::Result<()> {
        if !vetted.unfit.is_empty() {
            let changes = vetted.unfit.iter().map(|it| (it.name.clone(), it.instead.clone())).collect();
            auto_conf::change(&self.config.postgres.data_dir, &changes)?;
            self.kept().undone.extend(vetted.unfit.iter().map(|it| Finding::AlterSystemUndone {
                setting: it.name.clone(),
                value: it.value.clone(),
                why: it.why.to_string(),
            }));
        }
        Mark::ALL.iter().try_for_each(|mark| mark.clear(&self.config))?;
        self.write_settings(vetted, bounds).map(drop)
    }

    /// Writes `postgresql.conf` and `pg_hba.conf`; says whether anything changed.
    pub(crate) fn write_settings(&self, vetted: &Vetted, bounds: &Bounds) -> io::Result<bool> {
        let base = self.data(BASE);
        let main = self.data("postgresql.conf");
        let foreign = |text: String| !text.starts_with(HEADER);
        if !base.exists() && std::fs::read_to_string(&main).is_ok_and(foreign) {
            std::fs::rename(&main, &base)?;
        }
        let Rendered { text, raised, asked } = self.settings(&vetted.settings, bounds);
        {
            let mut kept = self.kept();
            (kept.raised, kept.asked) = (raised, asked);
        }
        write_if_changed(&restore_gate::file(&self.config), &self.restore_gate())?;
        let conf = write_if_changed(&main, &text)?;
        let hba = self.write_hba()?;
        let mut overridden = self.purge_own(SYNC, &["synchronous_standby_names"])?;
        overridden |= self.refresh_upstream()?;
        // ALTER SYSTEM, and tools that restore backups, leave settings here that would override ours.
        overridden |= self.purge_auto_conf()?;
        Ok(conf || hba || overridden)
    }

    /// Leaves one line for each of these settings in a file that is included last, and makes it where it is missing. Says whether
    /// somebody had added anything.
    fn purge_own(&self, file: &str, settings: &[&str]) -> io::Result<bool> {
        let path = self.data(file);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                files::replace(&path, b"")?;
                return Ok(false);
            }
            Err(error) => return Err(error),
        };
        let own = |name: &&str| text.lines().find(|line| setting_in(line) == **name);
        let kept: String = settings.iter().filter_map(own).flat_map(|line| [line, "\n"]).collect();
        if kept == text {
            return Ok(false);
        }
        tracing::warn!(path = %path.display(), "removing lines that pgha has not written");
        files::replace(&path, kept.as_bytes())?;
        Ok(true)
    }

    /// Everything that is in force with these settings of cluster and member: defaults, and what nobody else may set.
    pub(crate) fn effective(&self, settings: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let defaults = defaults::of_agent().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let given = settings.iter().map(|(name, value)| (name.clone(), value.clone()));
        let owned = self.owned().into_iter().map(|(name, value)| (name.to_owned(), value));
        defaults.chain(given).chain(owned).collect()
    }

    /// The text of `postgresql.conf` with these settings of cluster and member.
    pub(super) fn text(&self, settings: &BTreeMap<String, String>) -> String {
        self.settings(settings, &Bounds::default()).text
    }

    fn settings(&self, settings: &BTreeMap<String, String>, bounds: &Bounds) -> Rendered {
        let mut values = self.effective(settings);
        values
            .entry("max_slot_wal_keep_size".to_owned())
            .or_insert_with(|| defaults::slot_wal_keep_size(bounds.wal_disk));
        let mut raised = self.raise(&mut values);
        if let Some(level) = values.get_mut("wal_level").filter(|level| bounds.refuse("wal_level", level).is_some()) {
            raised.insert(Finding::WalLevelKept { value: level.clone(), slots: listed(&bounds.logical) });
            LOGICAL.clone_into(level);
        }
        let asked = self.bound(&mut values, bounds);
        let mut text = String::from(
            "# Cluster-wide settings: `pghactl config set`. Settings of this member: /etc/pgha/agent.toml.\n\
             include_if_exists 'postgresql.base.conf'\n",
        );
        text.insert_str(0, HEADER);
        for (name, value) in values {
            text.push_str(&format!("{name} = {}\n", quote(&value)));
        }
        text.push_str(&format!("include_if_exists '{SYNC}'\ninclude_if_exists '{UPSTREAM}'\n"));
        Rendered { text, raised, asked }
    }

    /// Keeps settings within their bounds; gives what was asked for.
    fn bound(&self, values: &mut BTreeMap<String, String>, bounds: &Bounds) -> Asked {
        let capacity = self.capacity(values);
        // A line that says what Postgres has without it, and goes away again once the standby runs, would count as a change
        // that waits for a restart.
        let mut held_back = BTreeMap::new();
        for (name, ceiling) in &bounds.most {
            if let Some(value) = capacity.get(name.as_str()).filter(|value| *value > ceiling) {
                values.insert(name.clone(), ceiling.to_string());
                held_back.insert(name.clone(), *value);
            }
        }
        for (name, floor) in &bounds.least {
            let value = capacity.get(name).copied().or_else(|| number(values.get(*name)?));
            if value.is_none_or(|value| value < *floor) {
                values.insert((*name).to_owned(), floor.to_string());
            }
        }
        let by_hand = auto_conf::read(&self.config.postgres.data_dir).unwrap_or_default();
        let asked = |(name, value)| (name, by_hand.get(name).and_then(|text| number(text)).unwrap_or(value));
        Asked { capacity: capacity.into_iter().map(asked).collect(), held_back }
    }

    /// What Postgres would have of each setting of [`BUILT_IN`] with these values, where that is known.
    fn capacity(&self, values: &BTreeMap<String, String>) -> BTreeMap<&'static str, u64> {
        let base = std::fs::read_to_string(self.data(BASE)).unwrap_or_default();
        let includes = base.lines().any(|line| setting_in(line).starts_with("include"));
        let of = |(name, built_in): (&'static str, u64)| {
            let value = match values.get(name) {
                Some(text) => number(text),
                None if includes => None,
                None => Some(number_for(name, &base).unwrap_or(built_in)),
            };
            Some((name, value?))
        };
        BUILT_IN.into_iter().filter_map(of).collect()
    }

    /// Settings that follow from this member's configuration, whatever anybody else says.
    fn owned(&self) -> [(&'static str, String); 15] {
        let postgres = &self.config.postgres;
        [
            ("listen_addresses", postgres.listen.clone()),
            ("port", postgres.port.to_string()),
            ("unix_socket_directories", postgres.socket_dir.display().to_string()),
            ("cluster_name", self.config.cluster.to_string()),
            ("hot_standby", "on".into()),
            // After the crash of a backend the postmaster ends, and the agent decides: a standby that is ready takes over
            // sooner than recovery here would end, whose length nobody knows.
            ("restart_after_crash", "off".into()),
            ("wal_log_hints", "on".into()),
            ("update_process_title", "on".into()),
            ("recovery_target_timeline", "latest".into()),
            ("restore_command", self.restore_command()),
            ("archive_mode", if self.config.archive.is_some() { "on".into() } else { "off".into() }),
            ("archive_command", self.archive_command()),
            ("archive_library", String::new()),
            // Backups and other members need the WAL that it would remove from the archive.
            ("archive_cleanup_command", String::new()),
            // A promotion would wait for it.
            ("recovery_end_command", String::new()),
        ]
    }

    fn purge_auto_conf(&self) -> io::Result<bool> {
        let data_dir = &self.config.postgres.data_dir;
        let set = auto_conf::read(data_dir)?;
        let owned: BTreeMap<String, Option<String>> =
            set.into_keys().filter(|name| OWNED_PARAMETERS.contains(&name.as_str())).map(|name| (name, None)).collect();
        if owned.is_empty() {
            return Ok(false);
        }
        for setting in owned.keys() {
            tracing::warn!(setting, "removing a setting from postgresql.auto.conf that pgha owns");
        }
        auto_conf::change(data_dir, &owned)?;
        Ok(true)
    }

    /// Sets `synchronous_standby_names`.
    pub(crate) fn write_sync_names(&self, names: &str) -> io::Result<()> {
        let text = format!("synchronous_standby_names = {}\n", quote(names));
        // ALTER SYSTEM would have the last word.
        self.purge_auto_conf()?;
        files::replace(&self.data(SYNC), text.as_bytes())
    }
}

fn write_if_changed(path: &Path, text: &str) -> io::Result<bool> {
    if std::fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(false);
    }
    files::replace(path, text.as_bytes())?;
    Ok(true)
}
