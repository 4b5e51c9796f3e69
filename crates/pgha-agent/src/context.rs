//! The state that the HA loop, jobs, monitors and the REST API share.

use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::diagnostics::consumers::Consumers;
use pgha_postgres::instance::Instance;

use crate::dcs::RequestLog;
use crate::fencing::failsafe_promise::Promises;
use crate::fitness::local::LocalChecks;
use crate::hooks::link::HookLink;
use crate::prewarm::state::Prewarm;
use crate::state::balancers::Balancers;
use crate::state::disturbances::DisturbanceStore;
use crate::state::measurements::Measurements;
use crate::state::newest_restore_test::NewestRestoreTest;
use crate::state::source_primary::SourcePrimary;
use crate::state::staleness::StalenessTracker;
use crate::state::virtual_ip::VirtualIpReports;

/// The shared state of one agent. It dereferences to its instance.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) instance: Arc<Instance>,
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
    /// The HA loop sets it, because it opens the ZooKeeper session.
    pub(crate) requests: OnceLock<RequestLog>,
    pub(crate) prewarm: Prewarm,
    pub(crate) restore_test: NewestRestoreTest,
    pub(crate) staleness: Mutex<StalenessTracker>,
    consumers: Mutex<Consumers>,
}

impl Context {
    pub(crate) fn open(config: Config, file: &Path) -> anyhow::Result<Self> {
        let instance = Arc::new(Instance::open(config, file)?);
        let config = &instance.config;
        let promises = Promises::open(&config.run_dir)
            .with_context(|| format!("cannot read the failsafe promise in {}", config.run_dir.display()))?;
        let disturbances = Arc::new(DisturbanceStore::open(&config.run_dir, promises.boot().mark()));
        Ok(Self {
            instance,
            promises,
            stopping: Arc::default(),
            balancers: Balancers::default(),
            source_primary: tokio::sync::watch::Sender::default(),
            virtual_ip: VirtualIpReports::default(),
            disturbances,
            fitness: Arc::default(),
            hooks: Arc::default(),
            measurements: Arc::default(),
            requests: OnceLock::new(),
            prewarm: Prewarm::default(),
            restore_test: NewestRestoreTest::default(),
            staleness: Mutex::default(),
            consumers: Mutex::default(),
        })
    }

    /// A member whose files are all in `dir`.
    #[cfg(test)]
    pub(crate) fn for_test(dir: &Path, name: &str) -> Self {
        let secrets = "superuser_password = 'a'\nreplication_password = 'b'\nrewind_password = 'c'\n\
                       rest_username = 'd'\nrest_password = 'e'\n";
        std::fs::write(dir.join("secrets"), secrets).unwrap();
        let config = format!(
            "cluster = 'main'\nname = '{name}'\nsecrets_file = '{dir}/secrets'\nstate_dir = '{dir}'\nrun_dir = '{dir}'\n\
             [zookeeper]\nhosts = ['z:1']\n[rest]\nadvertise = 'a:1'\n\
             [postgres]\nadvertise = 'a:2'\ndata_dir = '{dir}/data'\n",
            dir = dir.display(),
        );
        Self::open(Config::parse(&config).unwrap(), Path::new("agent.toml")).unwrap()
    }

    /// How far logical consumers got.
    pub(crate) fn consumers(&self) -> MutexGuard<'_, Consumers> {
        self.consumers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Deref for Context {
    type Target = Instance;

    fn deref(&self) -> &Instance {
        &self.instance
    }
}
