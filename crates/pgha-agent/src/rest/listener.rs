//! The listening socket. systemd keeps it open while the agent restarts, so that health checks wait for the next agent.
//!
//! To a load balancer, an agent that is killed, upgraded or restarted then looks slow instead of down, and client
//! sessions survive.

use std::io;
use std::net::{TcpListener, ToSocketAddrs as _};
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use crate::system::fd_store;

/// How long systemd may take to close a socket that was removed from its store.
const CLOSING: Duration = Duration::from_secs(1);

/// The port of the agent before this one, or a new one.
pub(super) fn listen(address: &str, kept: Option<TcpListener>) -> io::Result<TcpListener> {
    let listener = match kept.filter(|listener| is_at(listener, address)) {
        Some(listener) => listener,
        None => fresh(address)?,
    };
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn is_at(listener: &TcpListener, address: &str) -> bool {
    let at = listener.local_addr();
    at.is_ok_and(|at| address.to_socket_addrs().is_ok_and(|mut wanted| wanted.any(|wanted| wanted == at)))
}

fn fresh(address: &str) -> io::Result<TcpListener> {
    // A stored socket with another address would be passed to every later agent.
    fd_store::forget(fd_store::REST);
    let begun = Instant::now();
    let listener = loop {
        match TcpListener::bind(address) {
            // It is closed a moment later, by systemd.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && begun.elapsed() < CLOSING => {
                std::thread::sleep(Duration::from_millis(20));
            }
            bound => break bound?,
        }
    };
    if let Err(error) = fd_store::store(fd_store::REST, listener.as_fd()) {
        tracing::warn!(%error, "cannot store the REST socket in systemd; a restart of the agent will look like a failure");
    }
    Ok(listener)
}
