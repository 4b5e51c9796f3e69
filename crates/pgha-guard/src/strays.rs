//! Finds and kills a PostgreSQL that may accept writes and is not recorded in the lease file.
//!
//! That needs the data directory, so it runs on a thread of its own, which may hang with the disk. The lease and the
//! recorded postmaster are watched without disk I/O.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};

use pgha_core::config::Config;
use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::data_dir;
use pgha_host::heartbeat;
use pgha_host::lease_file::LeaseFile;
use pgha_host::postmaster::Postmaster;
use pgha_host::{threads, upgrade_state};

use crate::fence::Fence;

/// The content of the lease file. A read error is logged elsewhere.
pub(crate) type Content = Result<Option<Vec<u8>>, ()>;

/// A request to scan the data directory.
pub(crate) struct ScanRequest {
    /// The content of the lease file that led to the request.
    pub(crate) judged: Content,
    /// Why no server may accept writes.
    pub(crate) why: String,
}

/// The handle of the scanning thread.
pub(crate) struct StrayScanner {
    requests: SyncSender<ScanRequest>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// When the current scan started; 0 if none is running.
    begun: AtomicU64,
    /// The last scan found `standby.signal`.
    standby: AtomicBool,
}

/// The state of the scanning thread.
struct Scanner {
    lease_file: LeaseFile,
    state_dir: PathBuf,
    /// A major upgrade is converting the data. The servers of `pg_upgrade` admit no clients.
    is_converting: bool,
    /// The data directory as configured, or as a major upgrade has last named it.
    named_data_dir: PathBuf,
    /// Its real path at the last scan.
    data_dir: PathBuf,
    fence: Fence,
}

impl StrayScanner {
    /// Starts the thread.
    pub(crate) fn begin(lease_file: LeaseFile, config: &Config, fence: Fence) -> io::Result<Self> {
        let (requests, inbox) = sync_channel::<ScanRequest>(0);
        let shared = Arc::new(Shared::default());
        let (state_dir, data_dir) = (config.state_dir.clone(), config.postgres.data_dir.clone());
        let mut scanner =
            Scanner { lease_file, state_dir, is_converting: false, named_data_dir: data_dir.clone(), data_dir, fence };
        let seen = shared.clone();
        threads::spawn("strays", move || {
            loop {
                let request = inbox.recv_timeout(heartbeat::INTERVAL.duration());
                seen.begun.store(clock::now().0, Ordering::Release);
                match request {
                    Ok(scan) => seen.standby.store(scanner.scan(&scan), Ordering::Relaxed),
                    // Nothing is scanned under a valid lease, and an upgrade may be over before the next scan.
                    Err(RecvTimeoutError::Timeout) => scanner.follow_upgrade(),
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                seen.begun.store(0, Ordering::Release);
            }
        })?;
        Ok(Self { requests, shared })
    }

    /// Starts a scan, unless one is running.
    pub(crate) fn scan(&self, scan: ScanRequest) {
        let _ = self.requests.try_send(scan);
    }

    /// Whether the last scan found `standby.signal`.
    pub(crate) fn is_standby(&self) -> bool {
        self.shared.standby.load(Ordering::Relaxed)
    }

    /// Whether a scan hangs, in which case the agent must not rely on this guard.
    pub(crate) fn hangs(&self, now: Instant) -> bool {
        let begun = self.shared.begun.load(Ordering::Acquire);
        begun != 0 && now.since(Instant(begun)) >= heartbeat::INTERVAL
    }
}

impl Scanner {
    /// Without a readable state, the last known data directory is guarded.
    fn follow_upgrade(&mut self) {
        let state = upgrade_state::read(&self.state_dir).ok().flatten();
        self.is_converting = state.as_ref().is_some_and(|it| it.stage.is_between());
        if let Some(state) = state.filter(|it| it.active().data_dir != self.named_data_dir) {
            self.named_data_dir.clone_from(&state.active().data_dir);
            self.data_dir = data_dir::effective(&self.named_data_dir);
        }
    }

    /// Kills any server that may accept writes. Returns whether the data directory is a standby's.
    fn scan(&mut self, ScanRequest { judged, why }: &ScanRequest) -> bool {
        let leaseless = *judged == Ok(None);
        if !leaseless && !self.is_converting {
            // These are found without disk I/O.
            self.fence.kill(&Postmaster::working_in(&self.data_dir), why);
        }
        self.follow_upgrade();
        // Another disk may have been mounted since.
        self.data_dir = data_dir::effective(&self.named_data_dir);
        // A standby accepts no writes unless it is being promoted, which needs a lease.
        let standby = leaseless && self.data_dir.join("standby.signal").exists();
        if standby {
            return true;
        }
        let found = Postmaster::find(&self.data_dir).filter(|_| !self.is_converting);
        // The lease may have been renewed while the disk was slow.
        let unchanged = || self.lease_file.read().map_err(drop) == *judged;
        if !unchanged() {
            return false;
        }
        self.fence.kill(found.as_slice(), why);
        // Do not remove a lease that was written meanwhile.
        if !leaseless
            && unchanged()
            && let Err(error) = self.lease_file.forget()
        {
            tracing::error!(%error, "cannot remove the expired lease file");
        }
        false
    }
}
