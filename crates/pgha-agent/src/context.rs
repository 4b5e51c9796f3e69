//! The state that the HA loop, jobs, monitors and the REST API share: the configuration, paths and state files.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::diagnostics::consumers::Consumers;
use pgha_core::postgres::parameters::Catalog;
use pgha_core::types::lsn::SegmentSize;
use pgha_host::data_dir;

use crate::config::reloadable::{LoadedConfig, ReloadableConfig};
use crate::config::secrets::read_secrets;
use crate::config::tls::Certificates;
use crate::fencing::failsafe_promise::Promises;
use crate::hooks::link::HookLink;
use crate::major::state::UpgradeFile;
use crate::monitors::balancers::Balancers;
use crate::monitors::disturbances::store::DisturbanceStore;
use crate::monitors::fitness::local::LocalChecks;
use crate::monitors::measurements::Measurements;
use crate::monitors::newest_restore_test::NewestRestoreTest;
use crate::monitors::staleness::StalenessTracker;
use crate::monitors::virtual_ip::VirtualIpReports;
use crate::postgres::config::files::ConfigFiles;
use crate::postgres::datadir::history::HistoryFile;
use crate::postgres::datadir::lineage::LineageFile;
use crate::quarantine::index::QuarantineIndex;
use crate::site::source_primary::SourcePrimary;

/// The shared state of one agent.
#[derive(Debug)]
pub(crate) struct Context {
    /// The configuration at startup, with the real path of the data directory. [`Self::reloadable`] has the current
    /// values of what a reload can change.
    pub(crate) config: Config,
    /// The data directory as configured, which may be a symbolic link or a mount point.
    named_data_dir: PathBuf,
    /// The path of `agent.toml`.
    pub(crate) file: PathBuf,
    pub(crate) reloadable: ReloadableConfig,
    pub(crate) conf: ConfigFiles,
    /// Rewinds, promotions and epochs of the data directory.
    pub(crate) data_dir_history: HistoryFile,
    /// The timelines that PostgreSQL may follow.
    pub(crate) lineage: LineageFile,
    /// This member's part in a major upgrade.
    pub(crate) upgrade: Arc<UpgradeFile>,
    /// This member's failsafe promise.
    pub(crate) promises: Promises,
    /// PostgreSQL is stopping or about to stop, so health checks must turn new clients away at once.
    pub(crate) stopping: Arc<AtomicBool>,
    pub(crate) balancers: Balancers,
    pub(crate) source_primary: tokio::sync::watch::Sender<SourcePrimary>,
    pub(crate) virtual_ip: VirtualIpReports,
    pub(crate) disturbances: Arc<DisturbanceStore>,
    pub(crate) fitness: Arc<LocalChecks>,
    pub(crate) hooks: Arc<HookLink>,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) restore_test: NewestRestoreTest,
    pub(crate) staleness: Mutex<StalenessTracker>,
    /// Held while the directories of [`Self::leftovers`] are created or removed.
    pub(crate) copying: tokio::sync::Mutex<()>,
    /// The cached contents of the quarantine.
    pub(crate) quarantined: Arc<QuarantineIndex>,
    catalog: Mutex<Arc<Catalog>>,
    consumers: Mutex<Consumers>,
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
        let reloadable = ReloadableConfig::new(LoadedConfig {
            settings: config.reloadable(),
            secrets: secrets.clone(),
            certificates,
        });
        // A reload ends the suspension, so the agent asks `ConfigFiles::archive` instead.
        config.archive_suspended = false;
        let upgrade = Arc::new(UpgradeFile::open(&config.state_dir)?);
        let conf = ConfigFiles::new(config.clone(), file, reloadable.clone(), upgrade.clone())?;
        conf.write_passfile(&secrets).with_context(|| format!("cannot write {}", conf.passfile().display()))?;
        let data_dir_history = HistoryFile::open(&config.state_dir)?;
        let promises = Promises::open(&config.run_dir)
            .with_context(|| format!("cannot read the failsafe promise in {}", config.run_dir.display()))?;
        let disturbances = Arc::new(DisturbanceStore::open(&config.run_dir, promises.boot().mark()));
        let quarantined = Arc::new(QuarantineIndex::new(config.state_dir.clone()));
        let catalog = Mutex::new(Arc::new(Catalog::built_in(config.postgres.version)));
        Ok(Self {
            config,
            named_data_dir,
            file: file.to_owned(),
            reloadable,
            conf,
            data_dir_history,
            lineage: LineageFile::default(),
            upgrade,
            promises,
            stopping: Arc::default(),
            balancers: Balancers::default(),
            source_primary: tokio::sync::watch::Sender::default(),
            virtual_ip: VirtualIpReports::default(),
            disturbances,
            fitness: Arc::default(),
            hooks: Arc::default(),
            measurements: Arc::default(),
            restore_test: NewestRestoreTest::default(),
            staleness: Mutex::default(),
            copying: tokio::sync::Mutex::default(),
            quarantined,
            consumers: Mutex::default(),
            catalog,
        })
    }

    /// The parameters of the local server; the built-in list for its version until the server has been queried.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How far logical consumers got.
    pub(crate) fn consumers(&self) -> MutexGuard<'_, Consumers> {
        self.consumers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the parameter catalog of the local server.
    pub(crate) fn learn_catalog(&self, catalog: Catalog) {
        *self.catalog.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(catalog);
    }

    /// The WAL segment size; `None` until the control file has been read.
    pub(crate) fn segment_size(&self) -> Option<SegmentSize> {
        self.conf.segment_size()
    }

    /// The path of a PostgreSQL binary.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.config.postgres.bin_dir.join(name)
    }

    /// Why no data directory can be created at its path, for example because its disk is not mounted.
    pub(crate) fn moved(&self) -> Option<String> {
        data_dir::moved(&self.named_data_dir, &self.config.postgres.data_dir)
    }

    /// Whether the data directory has moved: a disk was mounted over it, or a symbolic link has changed.
    pub(crate) fn has_moved(&self) -> bool {
        data_dir::effective(&self.named_data_dir) != self.config.postgres.data_dir
    }

    /// Where a clone or a bootstrap creates the new data directory.
    pub(crate) fn new_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("new")
    }

    /// Where a clone keeps the data directory that it replaced.
    pub(crate) fn old_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("old")
    }

    /// What a clone can leave behind: the replaced data, or its own incomplete copy.
    pub(crate) fn leftovers(&self) -> [PathBuf; 2] {
        [self.old_data_dir(), self.new_data_dir()]
    }
}
