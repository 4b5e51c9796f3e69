//! A standby's side of failsafe mode: its persistent promise not to become the leader.
//!
//! A primary that cannot reach ZooKeeper keeps running while every failover candidate makes that promise. The REST API
//! grants it without waiting for the HA loop. So the loop registers here before it tries to take the leader lock, and
//! no promise is granted until it knows the outcome ([`candidacy`]).

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use pgha_core::types::address::Address;
use pgha_core::types::name::{Epoch, NodeName};
use pgha_core::types::time::{Instant, Millis};
use pgha_host::files;
use pgha_member::{candidacy, promise};

use crate::system::boot::Boot;

/// The current promise, and whether a new one may be made.
#[derive(Debug)]
pub(crate) struct Promises {
    path: PathBuf,
    boot: Boot,
    state: Mutex<promise::Promises>,
    primary: Mutex<Option<FailsafePrimary>>,
}

/// The sender of a failsafe request, with the address of its PostgreSQL.
#[derive(Debug, Clone)]
pub(crate) struct FailsafePrimary {
    pub(crate) name: NodeName,
    pub(crate) address: Address,
}

/// Why a failsafe request is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(transparent)]
    Engaged(#[from] candidacy::Refusal),
    /// A promise that is not persisted would not survive a restart of the agent.
    #[error("the agent cannot persist the failsafe promise")]
    Unkept,
}

impl Promises {
    /// Loads the promise from `run_dir`, so it survives a restart of the agent but not a reboot. The decision rules
    /// allow for promises from before a reboot. The clock cannot show a reboot, because a container shares it with its
    /// host.
    pub(crate) fn open(run_dir: &std::path::Path) -> io::Result<Self> {
        let path = run_dir.join("promise.json");
        let known = Boot::known(run_dir)?;
        let promise = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => return Err(error),
        };
        if let (Some(boot), Ok(promise)) = (known, &promise) {
            let state = Mutex::new(promise::Promises::remembering(promise.clone()));
            return Ok(Self { path, boot, state, primary: Mutex::default() });
        }
        if let Err(error) = promise {
            tracing::warn!(path = %path.display(), %error, "the failsafe promise file is invalid; proceeding as after a reboot");
        }
        // Any earlier promise is unknown, as it is after a reboot.
        let boot = Boot::begin(run_dir)?;
        files::remove(&path)?;
        Ok(Self { path, boot, state: Mutex::default(), primary: Mutex::default() })
    }

    /// Locks the state. Hold it only briefly, because the REST API waits for it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, promise::Promises> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The host's, in which all of this was promised.
    pub(crate) fn boot(&self) -> &Boot {
        &self.boot
    }

    /// The primary that has a valid promise, once this process has accepted a request from it.
    pub(crate) fn primary(&self, now: Instant) -> Option<FailsafePrimary> {
        let primary = self.primary.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        self.lock().given().is_some_and(|promise| promise.holds(now) && promise.to == primary.name).then_some(primary)
    }

    pub(crate) fn set_primary(&self, primary: FailsafePrimary) {
        *self.primary.lock().unwrap_or_else(PoisonError::into_inner) = Some(primary);
    }

    /// Promises not to lead for `length` from `now`.
    pub(crate) fn give(&self, to: NodeName, epoch: Epoch, now: Instant, length: Millis) -> Result<(), Refusal> {
        let mut state = self.lock();
        let promise = state.offer(to, epoch, now, length)?;
        let kept = serde_json::to_vec(&promise).map_err(io::Error::from).and_then(|it| files::replace(&self.path, &it));
        kept.map_err(|error| {
            tracing::error!(path = %self.path.display(), %error, "cannot persist the failsafe promise; rejecting the primary's failsafe request");
            Refusal::Unkept
        })?;
        state.give(promise);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADING: Refusal = Refusal::Engaged(candidacy::Refusal::Leading);

    fn free(dir: &std::path::Path) -> Promises {
        let promises = Promises::open(dir).unwrap();
        promises.lock().looked(true, true, Some(Epoch(3)));
        promises
    }

    fn give(promises: &Promises, epoch: u64, now: u64) -> Result<(), Refusal> {
        promises.give(NodeName::try_from("a").unwrap(), Epoch(epoch), Instant(now), Millis(1000))
    }

    #[test]
    fn a_word_binds_and_outlives_the_agent() {
        let dir = tempfile::tempdir().unwrap();
        let promises = free(dir.path());
        assert_eq!(give(&promises, 3, 10), Ok(()));
        assert!(!promises.lock().bid(Instant(1009), Epoch(4)));
        let restarted = Promises::open(dir.path()).unwrap();
        assert!(!restarted.lock().bid(Instant(1009), Epoch(4)));
        assert!(restarted.lock().bid(Instant(1009), Epoch(5)), "another has led since");
        assert!(promises.lock().bid(Instant(1010), Epoch(4)));
    }

    #[test]
    fn a_promise_of_another_boot_is_of_another_clock() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(give(&free(dir.path()), 3, 10), Ok(()));
        std::fs::write(dir.path().join("up-since"), "another-boot 7").unwrap();
        let restarted = Promises::open(dir.path()).unwrap();
        assert!(restarted.lock().given().is_none() && restarted.boot().since() > Instant(7));
    }

    #[test]
    fn garbage_counts_as_a_promise_that_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let before = free(dir.path()).boot().since();
        std::fs::write(dir.path().join("promise.json"), b"\xff{").unwrap();
        let restarted = Promises::open(dir.path()).unwrap();
        assert!(restarted.lock().given().is_none() && restarted.boot().since() >= before);
        assert!(!dir.path().join("promise.json").exists());
    }

    #[test]
    fn who_reaches_for_the_leadership_gives_no_word() {
        let dir = tempfile::tempdir().unwrap();
        let promises = free(dir.path());
        assert!(promises.lock().bid(Instant(0), Epoch(4)));
        assert_eq!(give(&promises, 3, 0), Err(LEADING));
        assert_eq!(give(&Promises::open(dir.path()).unwrap(), 3, 0), Err(LEADING), "before the first look");
    }

    #[test]
    fn a_bid_that_is_refused_does_not_withdraw_the_one_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let promises = free(dir.path());
        assert!(promises.lock().bid(Instant(0), Epoch(4)));
        assert!(promises.lock().bid(Instant(0), Epoch(4)));
        promises.lock().withdraw();
        promises.lock().looked(true, true, Some(Epoch(3)));
        assert_eq!(give(&promises, 3, 0), Err(LEADING));
    }
}
