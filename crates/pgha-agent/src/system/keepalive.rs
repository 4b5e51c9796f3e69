//! What systemd hears of the loop. It kills an agent that is silent for longer than [`supervision::patience`].

use std::ffi::OsString;
use std::os::unix::net::UnixDatagram;
use std::time::{Duration, Instant};

use pgha_core::lease::Lease;
use pgha_core::lease::supervision;
use pgha_core::lease::timing::Timing;
use pgha_core::types::time::Millis;
use pgha_host::clock;
use sd_notify::NotifyState;
use tokio::task::JoinHandle;

/// Signs of life closer together than this are one. A turn of the loop has half a dozen, and systemd wakes up for each.
pub(crate) const CLOSE: Duration = Duration::from_millis(100);

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct SignsOfLife {
    manager: Manager,
    /// When systemd got the last one.
    last: Option<Instant>,
    lease: Option<Lease>,
    /// Gives one when the renewal of that lease is overdue. It runs on the loop's thread, whatever the loop waits for.
    overdue: Option<JoinHandle<()>>,
    status: Option<String>,
}

impl SignsOfLife {
    /// `socket`: the value of `NOTIFY_SOCKET`.
    pub(crate) fn to(socket: Option<OsString>) -> Self {
        Self { manager: Manager(socket), ..Self::default() }
    }

    /// The loop moves, and holds this lease.
    pub(crate) fn give(&mut self, lease: Option<Lease>, timing: &Timing) {
        let now = clock::now();
        if lease != self.lease {
            (self.lease, self.last) = (lease, None);
            self.overdue.take().inspect(JoinHandle::abort);
            let wait = lease.map(|lease| supervision::overdue_at(&lease, timing).since(now));
            self.overdue = wait.map(|wait| tokio::spawn(self.manager.clone().ping_after(wait, timing.hung_after())));
        }
        if self.last.is_none_or(|last| last.elapsed() >= CLOSE)
            && self.manager.ping(supervision::patience(now, lease, timing))
        {
            self.last = Some(Instant::now());
        }
    }

    /// What the loop is about, for `systemctl status`. The service counts as started once it has one.
    pub(crate) fn status(&mut self, status: String) {
        if self.status.as_ref() != Some(&status)
            && self.manager.tell(&[NotifyState::Status(&status), NotifyState::Ready])
        {
            self.status = Some(status);
        }
    }
}

/// Keeps `TimeoutStopSec` from expiring within this time. The next sign of life restores the watchdog's own timeout.
pub(crate) fn extend_timeout(by: Duration) {
    let micros = u32::try_from(by.as_micros()).unwrap_or(u32::MAX);
    Manager(std::env::var_os("NOTIFY_SOCKET")).tell(&[NotifyState::ExtendTimeoutUsec(micros)]);
}

/// Where the service manager listens, if there is one (`sd_notify(3)`).
#[derive(Debug, Clone, Default)]
struct Manager(Option<OsString>);

impl Manager {
    async fn ping_after(self, wait: Millis, patience: Millis) {
        tokio::time::sleep(wait.duration()).await;
        while !self.ping(patience) {
            tokio::time::sleep(CLOSE).await;
        }
    }

    /// One sign of life; the next comes within `patience`. Says whether systemd got it.
    fn ping(&self, patience: Millis) -> bool {
        let micros = u32::try_from(patience.duration().as_micros()).unwrap_or(u32::MAX);
        self.tell(&[NotifyState::WatchdogUsec(micros), NotifyState::Watchdog])
    }

    /// Never waits: a manager that has stopped reading must not stop the loop as well, which a full queue would. Says whether it was
    /// told: what does not get through is to be said again.
    fn tell(&self, states: &[NotifyState<'_>]) -> bool {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::ffi::OsStrExt as _;
        use std::os::unix::net::SocketAddr;
        let Some(path) = &self.0 else { return true };
        let address = match path.as_bytes() {
            [b'@', name @ ..] => SocketAddr::from_abstract_name(name),
            _ => SocketAddr::from_pathname(path),
        };
        let text: String = states.iter().map(|state| format!("{state}\n")).collect();
        let sent = address.and_then(|address| {
            let socket = UnixDatagram::unbound()?;
            socket.set_nonblocking(true)?;
            socket.send_to_addr(text.as_bytes(), &address)
        });
        if let Err(error) = &sent {
            tracing::debug!(%error, "cannot notify systemd");
        }
        sent.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::types::name::Epoch;

    use super::*;

    #[tokio::test]
    async fn a_leader_has_little_time_until_its_thread_shows_that_it_only_waits() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let systemd = tokio::net::UnixDatagram::bind(&path).unwrap();
        let patience = async || {
            let mut bytes = [0; 100];
            let length =
                tokio::time::timeout(Duration::from_secs(20), systemd.recv(&mut bytes)).await.unwrap().unwrap();
            let text = std::str::from_utf8(&bytes[..length]).unwrap();
            let micros = text.strip_prefix("WATCHDOG_USEC=").unwrap().strip_suffix("\nWATCHDOG=1\n").unwrap();
            Millis(micros.parse::<u64>().unwrap() / 1000)
        };
        let (mut signs, timing) = (SignsOfLife::to(Some(path.into())), Timing::default());
        signs.give(None, &timing);
        assert_eq!(patience().await, timing.hung_after());
        let lease = Lease::taken(Epoch(1), clock::now(), &timing);
        signs.give(Some(lease), &timing);
        assert!(patience().await <= Millis(2000));
        assert_eq!(patience().await, timing.hung_after(), "the loop has not moved, and its thread runs");
        assert!(clock::now() >= supervision::overdue_at(&lease, &timing));
    }
}
