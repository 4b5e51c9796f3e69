//! The PostgreSQL instance of a member: its configuration, paths and state files.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::postgres::parameters::Catalog;
use pgha_core::types::lsn::SegmentSize;
use pgha_host::data_dir;

use crate::config::files::ConfigFiles;
use crate::credentials::reloadable::{LoadedConfig, ReloadableConfig};
use crate::datadir::history::HistoryFile;
use crate::datadir::lineage::LineageFile;
use crate::process::environment::Environment;
use crate::quarantine::index::QuarantineIndex;
use crate::upgrade_file::UpgradeFile;

/// The instance that an agent manages.
#[derive(Debug)]
pub struct Instance {
    /// The configuration at startup, with the real path of the data directory. [`Self::reloadable`] has the current
    /// values of what a reload can change.
    pub config: Config,
    /// The data directory as configured, which may be a symbolic link or a mount point.
    named_data_dir: PathBuf,
    /// The path of `agent.toml`.
    pub file: PathBuf,
    pub reloadable: ReloadableConfig,
    pub conf: ConfigFiles,
    /// The variables that the next start gives PostgreSQL.
    pub environment: Environment,
    /// Rewinds, promotions and epochs of the data directory.
    pub data_dir_history: HistoryFile,
    /// The timelines that PostgreSQL may follow.
    pub lineage: LineageFile,
    /// This member's part in a major upgrade.
    pub upgrade: Arc<UpgradeFile>,
    /// Held while the directories of [`Self::leftovers`] are created or removed.
    pub copying: tokio::sync::Mutex<()>,
    /// The cached contents of the quarantine.
    pub quarantined: Arc<QuarantineIndex>,
    catalog: Mutex<Arc<Catalog>>,
}

impl Instance {
    pub fn open(mut config: Config, file: &Path) -> anyhow::Result<Self> {
        let named_data_dir = config.postgres.data_dir.clone();
        config.postgres.data_dir = data_dir::effective(&named_data_dir);
        let reloadable = ReloadableConfig::new(LoadedConfig::read(&config)?);
        for dir in [&config.state_dir, &config.run_dir] {
            std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        }
        // A reload ends the suspension, so the agent asks `ConfigFiles::archive` instead.
        config.archive_suspended = false;
        let upgrade = Arc::new(UpgradeFile::open(&config.state_dir)?);
        let conf = ConfigFiles::new(config.clone(), file, reloadable.clone(), upgrade.clone())?;
        conf.write_passfile(&reloadable.current().secrets)
            .with_context(|| format!("cannot write {}", conf.passfile().display()))?;
        let data_dir_history = HistoryFile::open(&config.state_dir)?;
        let quarantined = Arc::new(QuarantineIndex::new(config.state_dir.clone()));
        let catalog = Mutex::new(Arc::new(Catalog::built_in(config.postgres.version)));
        Ok(Self {
            environment: Environment::read(&config)?,
            config,
            named_data_dir,
            file: file.to_owned(),
            reloadable,
            conf,
            data_dir_history,
            lineage: LineageFile::default(),
            upgrade,
            copying: tokio::sync::Mutex::default(),
            quarantined,
            catalog,
        })
    }

    /// The parameters of the local server; the built-in list for its version until the server has been queried.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stores the parameter catalog of the local server.
    pub fn learn_catalog(&self, catalog: Catalog) {
        *self.catalog.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(catalog);
    }

    /// The WAL segment size; `None` until the control file has been read.
    pub fn segment_size(&self) -> Option<SegmentSize> {
        self.conf.segment_size()
    }

    /// The path of a PostgreSQL binary.
    pub fn program(&self, name: &str) -> PathBuf {
        self.config.postgres.bin_dir.join(name)
    }

    /// Why no data directory can be created at its path, for example because its disk is not mounted.
    pub fn moved(&self) -> Option<String> {
        data_dir::moved(&self.named_data_dir, &self.config.postgres.data_dir)
    }

    /// Whether the data directory has moved: a disk was mounted over it, or a symbolic link has changed.
    pub fn has_moved(&self) -> bool {
        data_dir::effective(&self.named_data_dir) != self.config.postgres.data_dir
    }

    /// Where a clone or a bootstrap creates the new data directory.
    pub fn new_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("new")
    }

    /// Where a clone keeps the data directory that it replaced.
    pub fn old_data_dir(&self) -> PathBuf {
        self.config.postgres.data_dir.with_added_extension("old")
    }

    /// What a clone can leave behind: the replaced data, or its own incomplete copy.
    pub fn leftovers(&self) -> [PathBuf; 2] {
        [self.old_data_dir(), self.new_data_dir()]
    }
}
