//! The link between two sites: the bridge delays or drops their packets. The controller is close to both.

use std::{
    fs,
    io::ErrorKind,
    net::TcpStream,
    process::Command,
    time::{Duration, Instant},
};

use crate::{
    command,
    error::{Error, Result},
    host::Host,
    netns,
    packet_queue::PacketQueue,
    topology::{BRIDGE, NAMESPACE},
};

/// No host listens on it, so the kernel answers at once.
const CLOSED_PORT: u16 = 9;

/// It outlasts power cycles of the hosts. Dropping it ends the delay and any cut.
#[derive(Debug)]
pub struct SiteLink {
    /// The addresses of each site, separated by commas.
    ends: [String; 2],
    _queue: PacketQueue,
}

impl SiteLink {
    /// Delays each direction by half of `round_trip`. A lab has one link at a time.
    pub fn new(one: &[Host], other: &[Host], round_trip: Duration) -> Result<Self> {
        let filter = ["-n", NAMESPACE, "link", "set", BRIDGE, "type", "bridge", "nf_call_iptables", "1"];
        command::run(Command::new("ip").args(filter))?;
        let list = |hosts: &[Host]| hosts.iter().map(|host| host.address().to_string()).collect::<Vec<_>>().join(",");
        let link = Self { ends: [list(one), list(other)], _queue: PacketQueue::start(round_trip / 2)? };
        link.heal()?;
        Ok(link)
    }

    /// Drops all packets between the sites.
    pub fn cut(&self) -> Result<()> {
        self.send_to("DROP")
    }

    /// Ends a cut.
    pub fn heal(&self) -> Result<()> {
        self.send_to("NFQUEUE --queue-bypass")
    }

    fn send_to(&self, target: &str) -> Result<()> {
        let [one, other] = &self.ends;
        let rules = format!(
            "*filter\n-A FORWARD -s {one} -d {other} -j {target}\n-A FORWARD -s {other} -d {one} -j {target}\nCOMMIT\n"
        );
        command::feed(Command::new("ip").args(["netns", "exec", NAMESPACE, "/usr/sbin/iptables-restore"]), &rules)
    }
}

impl Drop for SiteLink {
    fn drop(&mut self) {
        if let Err(error) = self.send_to("ACCEPT") {
            tracing::error!("the link between the sites may still be cut: {error}");
        }
    }
}

/// Sets `net.ipv4.tcp_rmem` of a host, and returns the former value. A new connection receives at most one buffer per round trip.
pub fn replace_receive_buffer(host: &Host, sizes: &str) -> Result<String> {
    const FILE: &str = "/proc/sys/net/ipv4/tcp_rmem";
    netns::within(|| {
        host.enter()?;
        let former = fs::read_to_string(FILE).and_then(|former| fs::write(FILE, sizes).map(|()| former));
        former.map_err(|source| Error::Io { what: format!("writing {FILE} of {}", host.name()), source })
    })?
}

/// The shortest of five round trips between two hosts.
pub fn round_trip(from: &Host, to: &Host) -> Result<Duration> {
    netns::within(|| {
        from.enter()?;
        (0..5).try_fold(Duration::MAX, |shortest, _| {
            let started = Instant::now();
            match TcpStream::connect_timeout(&(to.address(), CLOSED_PORT).into(), Duration::from_secs(5)) {
                Err(source) if source.kind() != ErrorKind::ConnectionRefused => {
                    Err(Error::Io { what: format!("connecting from {} to {}", from.name(), to.name()), source })
                }
                _ => Ok(shortest.min(started.elapsed())),
            }
        })
    })?
}
