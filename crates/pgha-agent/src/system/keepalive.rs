//! Sends keepalives and the status line to systemd, which kills an agent that is silent for longer than
//! [`supervision::patience`].

use std::ffi::OsString;
use std::os::unix::net::UnixDatagram;
use std::time::{Duration, Instant};

use pgha_core::lease::timing::Timing;
use pgha_core::lease::{Lease, supervision};
use pgha_core::types::time::Millis;
use pgha_host::clock;
use sd_notify::NotifyState;
use tokio::task::JoinHandle;

/// The minimum interval between keepalives. An iteration has half a dozen occasions, and each keepalive wakes systemd.
pub(crate) const CLOSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Keepalive {
    manager: Manager,
    /// When systemd got the last one.
    last: Option<Instant>,
    lease: Option<Lease>,
    /// Sends a keepalive when the renewal of that lease is overdue. It runs on the loop's thread, whatever the loop is
    /// waiting for.
    overdue: Option<JoinHandle<()>>,
    status: Option<String>,
}

impl Keepalive {
    /// `socket`: the value of `NOTIFY_SOCKET`.
    pub(crate) fn to(socket: Option<OsString>) -> Self {
        Self { manager: Manager(socket), ..Self::default() }
    }

    /// Reports that the loop is making progress, and holds this lease.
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

    /// Sets the text for `systemctl status`. The first one also reports the service as ready.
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
    async fn ping_after(self, wait: Millis, timeout: Millis) {
        tokio::time::sleep(wait.duration()).await;
        while !self.ping(timeout) {
            tokio::time::sleep(CLOSE).await;
        }
    }

    /// Sends one keepalive, and announces the next within `timeout`. Returns whether it was sent.
    fn ping(&self, timeout: Millis) -> bool {
        let micros = u32::try_from(timeout.duration().as_micros()).unwrap_or(u32::MAX);
        self.tell(&[NotifyState::WatchdogUsec(micros), NotifyState::Watchdog])
    }

    /// Never blocks, because the full queue of a hung systemd must not stop the loop. Returns whether the message was
    /// sent; if not, the caller repeats it.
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
        let timeout = async || {
            let mut bytes = [0; 100];
            let length =
                tokio::time::timeout(Duration::from_secs(20), systemd.recv(&mut bytes)).await.unwrap().unwrap();
            let text = std::str::from_utf8(&bytes[..length]).unwrap();
            let micros = text.strip_prefix("WATCHDOG_USEC=").unwrap().strip_suffix("\nWATCHDOG=1\n").unwrap();
            Millis(micros.parse::<u64>().unwrap() / 1000)
        };
        let (mut signs, timing) = (Keepalive::to(Some(path.into())), Timing::default());
        signs.give(None, &timing);
        assert_eq!(timeout().await, timing.hung_after());
        let lease = Lease::taken(Epoch(1), clock::now(), &timing);
        signs.give(Some(lease), &timing);
        assert!(timeout().await <= Millis(2000));
        assert_eq!(timeout().await, timing.hung_after(), "the loop has not moved, and its thread runs");
        assert!(clock::now() >= supervision::overdue_at(&lease, &timing));
    }
}
