//! Looks for a Postgres that the lease file does not name: on a thread of its own, which may hang with the disk.
//!
//! Only the data directory tells of such a one. The lease, and the Postgres that it names, are watched without any disk.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::data_dir;
use pgha_host::heartbeat;
use pgha_host::lease_file::LeaseFile;
use pgha_host::postmaster::Postmaster;

/// What the lease file held; the error itself is told elsewhere.
pub(crate) type Content = Result<Option<Vec<u8>>, ()>;

/// What is looked for, and why.
pub(crate) struct Look {
    /// The lease file as it was judged.
    pub(crate) judged: Content,
    /// Why nothing may accept writes.
    pub(crate) why: String,
}

/// The way to the thread.
pub(crate) struct Strays {
    looks: SyncSender<Look>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// When the look under way was begun; 0 while there is none.
    begun: AtomicU64,
    /// At the last look, what is in the data directory was marked as a standby.
    standby: AtomicBool,
}

/// The thread's own.
struct Searcher {
    lease_file: LeaseFile,
    /// As the configuration names it.
    named_data_dir: PathBuf,
    /// Where it really is, as last seen.
    data_dir: PathBuf,
    /// For one step of the killing.
    patience: Duration,
}

impl Strays {
    /// Begins the thread.
    pub(crate) fn begin(lease_file: LeaseFile, data_dir: PathBuf, patience: Duration) -> io::Result<Self> {
        let (looks, inbox) = sync_channel::<Look>(0);
        let shared = Arc::new(Shared::default());
        let mut searcher = Searcher { lease_file, named_data_dir: data_dir.clone(), data_dir, patience };
        let seen = shared.clone();
        std::thread::Builder::new().name("strays".to_owned()).stack_size(256 << 10).spawn(move || {
            for look in inbox {
                seen.begun.store(clock::now().0, Ordering::Release);
                seen.standby.store(searcher.look(&look), Ordering::Relaxed);
                seen.begun.store(0, Ordering::Release);
            }
        })?;
        Ok(Self { looks, shared })
    }

    /// Begins a look, unless one is under way.
    pub(crate) fn look(&self, look: Look) {
        let _ = self.looks.try_send(look);
    }

    /// Whether the last look found a directory that is marked as a standby's.
    pub(crate) fn is_standby(&self) -> bool {
        self.shared.standby.load(Ordering::Relaxed)
    }

    /// Whether a look has not come back: then nobody may count on this guard.
    pub(crate) fn hangs(&self, now: Instant) -> bool {
        let begun = self.shared.begun.load(Ordering::Acquire);
        begun != 0 && now.since(Instant(begun)) >= heartbeat::INTERVAL
    }
}

impl Searcher {
    /// Kills what may accept writes and must not. Says whether the data directory is marked as a standby's.
    fn look(&mut self, Look { judged, why }: &Look) -> bool {
        let leaseless = *judged == Ok(None);
        if !leaseless {
            // Whatever the disk does: these are found without it.
            for postmaster in Postmaster::working_in(&self.data_dir) {
                self.kill(postmaster, why);
            }
        }
        // Another disk may be there by now.
        self.data_dir = data_dir::effective(&self.named_data_dir);
        // What is marked as a standby accepts no writes, unless it is just being promoted, for which there has to be a lease.
        let standby = leaseless && self.data_dir.join("standby.signal").exists();
        if standby {
            return true;
        }
        let found = Postmaster::find(&self.data_dir);
        // The disk may have taken its time.
        let unchanged = || self.lease_file.read().map_err(drop) == *judged;
        if !unchanged() {
            return false;
        }
        if let Some(postmaster) = found {
            self.kill(postmaster, why);
        }
        // Not one that was written meanwhile.
        if !leaseless
            && unchanged()
            && let Err(error) = self.lease_file.forget()
        {
            tracing::error!(%error, "cannot remove the expired lease file");
        }
        false
    }

    fn kill(&self, postmaster: Postmaster, why: &str) {
        tracing::error!(%why, "killing PostgreSQL");
        postmaster.kill_for_certain(self.patience);
    }
}
