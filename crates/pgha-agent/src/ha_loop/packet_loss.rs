//! Detects packet loss between the members. Under it, any single request succeeds or fails by chance, so neither a silent leader nor
//! a responsive ZooKeeper shows that the leader has failed.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

/// Simultaneous connections per measurement. With 30% packet loss, all succeed or all fail in 3 of 100,000.
const CONNECTIONS: usize = 16;

/// How many connections to an agent its host has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Accepted {
    All,
    Some,
    None,
}

/// Whether packets are lost on the way to the other standbys, and the leader's host is up. Each is given by its agent's address.
///
/// One standby without loss shows that the fault is the leader's alone. `patience` must end before TCP repeats a lost SYN.
pub(super) async fn explains_silence(leader: &str, standbys: &[&str], patience: Duration) -> bool {
    let mut results: FuturesUnordered<_> = standbys.iter().map(|standby| connect(standby, patience)).collect();
    let mut is_lossy = false;
    while let Some(accepted) = results.next().await {
        match accepted {
            Accepted::All => return false,
            Accepted::Some => is_lossy = true,
            Accepted::None => {}
        }
    }
    is_lossy && connect(leader, patience).await != Accepted::None
}

async fn connect(address: &str, patience: Duration) -> Accepted {
    let deadline = Instant::now() + patience;
    let Ok(Ok(addresses)) = timeout_at(deadline, lookup_host(address)).await else { return Accepted::None };
    let addresses: Vec<SocketAddr> = addresses.collect();
    let attempts = (0..CONNECTIONS)
        .map(|_| async { matches!(timeout_at(deadline, TcpStream::connect(addresses.as_slice())).await, Ok(Ok(_))) });
    match join_all(attempts).await.into_iter().filter(|is_accepted| *is_accepted).count() {
        0 => Accepted::None,
        CONNECTIONS => Accepted::All,
        _ => Accepted::Some,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    /// A port that never accepts, so that the kernel drops each SYN beyond its backlog, or refuses all of them.
    fn port(accepted: Accepted) -> (String, Box<dyn std::any::Any>) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        match accepted {
            Accepted::All => (address, Box::new(socket.listen(128).unwrap())),
            Accepted::Some => (address, Box::new(socket.listen(4).unwrap())),
            Accepted::None => (address, Box::new(socket)),
        }
    }

    #[tokio::test]
    async fn only_loss_that_all_standbys_share_excuses_a_leader_whose_host_is_up() {
        use Accepted::{All, None, Some};

        let cases: [(Accepted, &[Accepted], bool); 8] = [
            (Some, &[Some], true),
            (All, &[Some], true),
            (Some, &[None, Some], true),
            (None, &[Some], false),
            (Some, &[All], false),
            (Some, &[Some, All], false),
            (Some, &[None], false),
            (Some, &[], false),
        ];
        for (leader, standbys, expected) in cases {
            let (of_leader, of_standbys) = (port(leader), standbys.iter().map(|it| port(*it)).collect::<Vec<_>>());
            let addresses: Vec<&str> = of_standbys.iter().map(|(address, _)| address.as_str()).collect();
            let explains = explains_silence(&of_leader.0, &addresses, Duration::from_millis(400)).await;
            assert_eq!(explains, expected, "{leader:?} {standbys:?}");
        }
    }
}
