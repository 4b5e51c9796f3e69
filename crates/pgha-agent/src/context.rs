//! What the loop and the slow actions share: configuration, files, and the record of the past.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context as _;
use pgha_core::config::{Config, Secrets};
use pgha_core::diagnostics::consumers::Consumers;
use pgha_core::postgres::parameters::Catalog;
use pgha_core::types::lsn::SegmentSize;
use pgha_core::types::name::SlotName;
use pgha_host::data_dir;

use crate::config::reloadable::{Current, Live};
use crate::config::tls::Certificates;
use crate::fencing::failsafe_promise::Promises;
use crate::monitors::balancers::Balancers;
use crate::monitors::staleness::StalenessTracker;
use crate::postgres::config::Conf;
use crate::postgres::datadir::history::HistoryFile;
use crate::postgres::datadir::lineage::LineageFile;
use crate::quarantine::QuarantineIndex;

/// One per agent.
#[derive(Debug)]
pub(crate) struct Context {
    /// What the agent was started with, and the data directory where it really is; what of it a reload has changed since is
    /// in [`Self::live`].
    pub(crate) config: Config,
    /// The data directory as the configuration names it.
    named_data_dir: PathBuf,
    /// Where that was read from.
    pub(crate) file: PathBuf,
    pub(crate) live: Live,
    pub(crate) conf: Conf,
    /// What the data directory has been through.
    pub(crate) data_dir_history: HistoryFile,
    /// The timelines that Postgres may follow.
    pub(crate) lineage: LineageFile,
    /// What this member has promised to a primary in failsafe mode.
    pub(crate) promises: Promises,
    /// Postgres is about to stop, or has been told to: new clients are not to come. REST knows it at once.
    pub(crate) stopping: Arc<AtomicBool>,
    pub(crate) balancers: Balancers,
    pub(crate) staleness: Mutex<StalenessTracker>,
    /// Held by who makes, or removes, the directories of [`Self::leftovers`].
    pub(crate) copying: tokio::sync::Mutex<()>,
    /// What is in quarantine.
    pub(crate) quarantined: Arc<QuarantineIndex>,
    /// The settings that the local Postgres knows.
    catalog: Mutex<Arc<Catalog>>,
    /// Logical slots that were here, and are not since the data was brought in line with a primary.
    lost_slots: Mutex<BTreeSet<SlotName>>,
    consumers: Mutex<Consumers>,
}

/// The passwords, from their file.
pub(crate) fn read_secrets(config: &Config) -> anyhow::Result<Secrets> {
    let path = &config.secrets_file;
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    Secrets::parse(&text).with_context(|| format!("{}", path.display()))
}

impl Context {
    pub(crate) fn open(mut config: Config, file: &Path) -> anyhow::Result<Self> {
        let named_data_dir = config.postgres.data_dir.clone();
        config.postgres.data_dir = data_dir::effective(&named_data_dir);
        let secrets = read_secrets(&config)?;
        for dir in [&config.state_dir, &config.run_dir] {
            std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        }
        let certificates = Certificates::read(&config)?;
        let live = Live::new(Current { settings: config.reloadable(), secrets: secrets.clone(), certificates });
        let conf = Conf::new(config.clone(), live.clone())?;
        conf.write_passfile(&secrets).with_context(|| format!("cannot write {}", conf.passfile().display()))?;
        let data_dir_history = HistoryFile::open(&config.state_dir)
            .with_context(|| format!("cannot read the record of past leaderships in {}", config.state_dir.display()))?;
        let promises = Promises::open(&config.run_dir)
            .with_context(|| format!("cannot read the failsafe promise in {}", config.run_dir.display()))?;
        let quarantined = Arc::new(QuarantineIndex::new(config.state_dir.clone()));
        Ok(Self {
            config,
            named_data_dir,
            file: file.to_owned(),
            live,
            conf,
            data_dir_history,
            lineage: LineageFile::default(),
            promises,
            stopping: Arc::default(),
            balancers: Balancers::default(),
            staleness: Mutex::default(),
            copying: tokio::sync::Mutex::default(),
            quarantined,
            lost_slots: Mutex::default(),
            consumers: Mutex::default(),
            catalog: Mutex::new(Arc::new(Catalog::built_in())),
        })
    }

    /// The settings that the local Postgres knows; until it has said so, those of any PostgreSQL 15.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Logical slots that this member has lost since this agent began.
    pub(crate) fn lost_slots(&self) -> BTreeSet<SlotName> {
        self.lost_slots.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How far logical consumers got.
    pub(crate) fn consumers(&self) -> MutexGuard<'_, Consumers> {
        self.consumers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// These are gone.
    pub(crate) fn lose_slots(&self, slots: BTreeSet<SlotName>) {
        self.lost_slots.lock().unwrap_or_else(PoisonError::into_inner).extend(slots);
    }

    /// The local Postgres has said which settings it knows.
    pub(crate) fn learn_catalog(&self, catalog: Catalog) {
        *self.catalog.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(catalog);
    }

    /// How long segments of WAL are; `None` before the data directory was looked at.
    pub(crate) fn segment_size(&self) -> Option<SegmentSize> {
        self.conf.segment_size()
    }

    /// A program of Postgres.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.config.postgres.bin_dir.join(name)
    }

    /// Why no data can be put where the data directory is.
    pub(crate) fn moved(&self) -> Option<String> {
        data_dir::moved(&self.named_data_dir, &self.config.postgres.data_dir)
    }

    /// Whether the data directory is another one by now: a disk was mounted over it, or a link changed.
    pub(crate) fn has_moved(&self) -> bool {
        data_dir::effective(&self.named_data_dir) != self.config.postgres.data_dir
    }

    /// Where a new data directory is made.
    pub(crate) fn new_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("new")
    }

    /// Where the data directory is kept that a fresh copy replaced.
    pub(crate) fn old_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("old")
    }

    /// What a copy leaves behind: the data that it replaced, or its own beginning, where it was given up.
    pub(crate) fn leftovers(&self) -> [PathBuf; 2] {
        [self.old_data_dir(), self.new_data_dir()]
    }
}
