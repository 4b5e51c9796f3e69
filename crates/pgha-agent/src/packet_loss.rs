//! Detects packet loss between the members. Under it, any single request succeeds or fails by chance, so that a member that seems
//! silent or unreachable is no worse than the others.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use pgha_core::config::join_host_port;
use pgha_core::types::name::NodeName;
use pgha_member::decode::Documents;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

/// Simultaneous connections per measurement.
const CONNECTIONS: usize = 16;
/// So many must fail. That detects 30% packet loss in 99 of 100 measurements, and 2%, which fails no probe, in 3 of 1,000.
const FAILURES: usize = 4;
/// The longest measurement. After a second, TCP repeats a lost SYN.
const TIMEOUT: Duration = Duration::from_millis(900);

/// How many connections to an agent its host has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Accepted {
    Most,
    Some,
    None,
}

/// The addresses of the other members' agents.
pub(crate) fn other_agents(documents: &Documents, me: &NodeName) -> Vec<String> {
    let others = documents.members.iter().filter(|(name, _)| *name != me);
    others.filter_map(|(_, member)| member.api_address()).map(|(host, port)| join_host_port(&host, port)).collect()
}

/// Whether packets are lost on the way to all of these agents that are up. One without loss shows that the network works.
pub(crate) async fn affects_all(agents: &[String], patience: Duration) -> bool {
    let mut results: FuturesUnordered<_> = agents.iter().map(|agent| connect(agent, patience)).collect();
    let mut is_lossy = false;
    while let Some(accepted) = results.next().await {
        match accepted {
            Accepted::Most => return false,
            Accepted::Some => is_lossy = true,
            Accepted::None => {}
        }
    }
    is_lossy
}

/// Whether packets are lost on the way to the other standbys too, and the leader's host is up.
pub(crate) async fn explains_silence(leader: &str, standbys: &[String], patience: Duration) -> bool {
    affects_all(standbys, patience).await && connect(leader, patience).await != Accepted::None
}

async fn connect(address: &str, patience: Duration) -> Accepted {
    let deadline = Instant::now() + patience.min(TIMEOUT);
    let Ok(Ok(addresses)) = timeout_at(deadline, lookup_host(address)).await else { return Accepted::None };
    let addresses: Vec<SocketAddr> = addresses.collect();
    let attempts = (0..CONNECTIONS)
        .map(|_| async { matches!(timeout_at(deadline, TcpStream::connect(addresses.as_slice())).await, Ok(Ok(_))) });
    match join_all(attempts).await.into_iter().filter(|is_accepted| !is_accepted).count() {
        ..FAILURES => Accepted::Most,
        FAILURES..CONNECTIONS => Accepted::Some,
        _ => Accepted::None,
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
            Accepted::Most => (address, Box::new(socket.listen(14).unwrap())),
            Accepted::Some => (address, Box::new(socket.listen(4).unwrap())),
            Accepted::None => (address, Box::new(socket)),
        }
    }

    #[tokio::test]
    async fn only_loss_that_all_standbys_share_excuses_a_leader_whose_host_is_up() {
        use Accepted::{Most, None, Some};

        let cases: [(Accepted, &[Accepted], bool); 8] = [
            (Some, &[Some], true),
            (Most, &[Some], true),
            (Some, &[None, Some], true),
            (None, &[Some], false),
            (Some, &[Most], false),
            (Some, &[Some, Most], false),
            (Some, &[None], false),
            (Some, &[], false),
        ];
        for (leader, standbys, expected) in cases {
            let (of_leader, of_standbys) = (port(leader), standbys.iter().map(|it| port(*it)).collect::<Vec<_>>());
            let addresses: Vec<String> = of_standbys.iter().map(|(address, _)| address.clone()).collect();
            let explains = explains_silence(&of_leader.0, &addresses, Duration::from_millis(400)).await;
            assert_eq!(explains, expected, "{leader:?} {standbys:?}");
        }
    }
}
