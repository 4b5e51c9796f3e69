//! Figures that hosts have measured, and what follows from them.

use std::collections::BTreeMap;
use std::path::Path;

use pgha_core::lease::timing::{Profile, Timing};

use crate::inventory::Role;
use crate::inventory::model::Cluster;
pub use crate::output::measurements::{Figures, Survey};

/// What a write to the ensemble may take of the time that each renewal of a lease has: the rest is for bad moments.
const SHARE: f64 = 5.0;

impl Figures {
    /// Reads what the script printed; `None` when its last line is missing.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let mut figures = Self::default();
        for line in text.lines() {
            match line.split('\t').collect::<Vec<_>>().as_slice() {
                ["trip", address, micros] => {
                    let millis = micros.parse::<f64>().ok()? / 1000.0;
                    figures.round_trips.insert((*address).to_owned(), millis);
                }
                ["mtu", address, bytes] => _ = figures.mtu.insert((*address).to_owned(), bytes.parse().ok()?),
                ["sync", disk, seconds] => {
                    figures.syncs.insert((*disk).to_owned(), seconds.parse::<f64>().ok()? * 1000.0);
                }
                ["port", address, port, how] => {
                    figures.closed.push(((*address).to_owned(), port.parse().ok()?, (*how).to_owned()));
                }
                ["clock", kept] => figures.clock = *kept == "yes",
                ["manager", unit] => figures.managers.push((*unit).to_owned()),
                ["done"] => return Some(figures),
                _ => {}
            }
        }
        None
    }
}

impl Survey {
    /// Keeps them.
    pub fn save(&self, path: &Path) -> std::io::Result<()> {
        std::fs::write(path, serde_json::to_string_pretty(self)? + "\n")
    }

    /// Those that were kept last. A file that cannot be read is none: the next `check` writes it anew.
    pub fn load(path: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(path).ok()?).ok()
    }
}

/// What follows from the figures of all hosts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Ways that a cluster needs and that are closed, in sentences.
    pub closed: Vec<String>,
    /// What is worth saying beside that.
    pub remarks: Vec<String>,
    /// The fastest timing that disks and network allow, if any does.
    pub timing: Option<Profile>,
}

/// Judges the figures of all hosts.
pub fn judge(cluster: &Cluster, all: &BTreeMap<String, Figures>) -> Verdict {
    let (mut closed, mut remarks) = (Vec::new(), Vec::new());
    let name = |address: &str| {
        let host = cluster.hosts.iter().find(|host| host.cluster_address == address);
        host.map_or_else(|| address.to_owned(), |host| host.name.to_string())
    };
    for (host, figures) in all {
        for (address, port, how) in &figures.closed {
            let why = match how.as_str() {
                "silent" => "a firewall drops the packets",
                _ => "a firewall rejects the connection, or the port cannot be bound",
            };
            closed.push(format!("{host} cannot reach port {port} of {}: {why}", name(address)));
        }
        if !figures.clock {
            remarks.push(format!("{host}: the clock is not synchronized by NTP (`apt-get install chrony`)"));
        }
        for manager in &figures.managers {
            remarks.push(format!("{host}: {manager} is running and may manage another PostgreSQL instance"));
        }
        for (address, bytes) in &figures.mtu {
            let back = all.get(&name(address)).and_then(|peer| {
                let own = cluster.hosts.iter().find(|own| own.name.as_str() == host)?;
                peer.mtu.get(&own.cluster_address)
            });
            if back.is_some_and(|back| back < bytes) {
                remarks.push(format!(
                    "{host} uses a larger MTU ({bytes} bytes) than {} on the path between them",
                    name(address)
                ));
            }
        }
    }
    Verdict { closed, remarks, timing: fastest(cluster, all) }
}

/// A renewal goes to the ensemble's leader, from there to the others, and onto their disks.
fn fastest(cluster: &Cluster, all: &BTreeMap<String, Figures>) -> Option<Profile> {
    let figures = || all.values();
    let trip = figures().flat_map(|figures| figures.round_trips.values()).copied().fold(0.0, f64::max);
    let servers = cluster.with(Role::Zookeeper).filter_map(|host| all.get(host.name.as_str()));
    let sync = servers.filter_map(|figures| figures.syncs.get("/var/lib/pgha-zookeeper")).copied().fold(0.0, f64::max);
    let write = 2.0 * trip + 2.0 * sync;
    let allows =
        |profile: &Profile| Timing::of(*profile).renewal_margin().duration().as_secs_f64() * 1000.0 >= SHARE * write;
    [Profile::Fast, Profile::Balanced, Profile::Wide].into_iter().find(allows)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTS: &str = "hosts = [{ name = \"a\", address = \"10.0.0.1\", roles = [\"postgres\", \"zookeeper\", \"archive\"] },\n\
                         { name = \"b\", address = \"10.0.0.2\", roles = [\"postgres\"] }]";

    #[test]
    fn figures_are_read_and_judged() {
        let cluster = crate::inventory::parse("t", HOSTS).unwrap();
        let text = |trip: u32, sync: &str| {
            format!(
                "trip\t10.0.0.2\t{trip}\nmtu\t10.0.0.2\t9000\nsync\t/var/lib/pgha-zookeeper\t{sync}\nclock\tyes\ndone\n"
            )
        };
        let judged = |first: &str| {
            let b = "port\t10.0.0.1\t2181\tsilent\nmtu\t10.0.0.1\t1500\nclock\tno\nmanager\tpatroni\ndone\n";
            let figures = [("a", first), ("b", b)].map(|(name, text)| (name.to_owned(), Figures::read(text).unwrap()));
            judge(&cluster, &BTreeMap::from(figures))
        };
        let verdict = judged(&text(300, "0.0012"));
        assert_eq!((verdict.timing, verdict.remarks.len()), (Some(Profile::Fast), 3), "{verdict:?}");
        assert!(verdict.closed[0].starts_with("b cannot reach port 2181 of a: a firewall"), "{verdict:?}");
        assert_eq!(judged(&text(300, "0.2")).timing, Some(Profile::Balanced));
        assert_eq!(judged(&text(90_000_000, "9e-05")).timing, None);
        assert_eq!(Figures::read("clock\tyes\n"), None, "it was cut off");
    }
}
