//! What the loss or isolation of a host costs stock drivers with the printed connection strings, in each layout of `init`.

use std::{
    net::TcpStream,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Direction, Host,
    cluster::{Cluster, Complete, DATABASES},
    disturbances::{ALL, Trial},
    faults::{self, CONVERGED, PGHA},
    peer::provision::{packages, put},
    quickstart::{Quickstart, VIRTUAL_IP, WRITE_PORT, move_virtual_ip},
    release,
    sql::Server,
    within,
    workload::{
        Connections::{self, New, Open},
        Driver, Workload,
        sessions::Port,
    },
};

use super::client::HOST;
use crate::sections::{Group, Section};
use crate::site::Site;

const INSTALL: &str = "install";
/// By how much a client may be slower than one whose balancer survives.
const MARGIN: Duration = Duration::from_secs(2);
/// The loss of a host in any role, for a client whose balancer survives. It includes an election of ZooKeeper.
const FAILOVER: Duration = Duration::from_secs(6);
/// Between the members, or of ZooKeeper.
const DISTURBANCES: [&str; 4] = ["network-out", "link-out", "network-lossy", "zookeeper-killed"];
const LIBPQ: [&str; 4] = ["Connect", "Pooled", "Read only", "Pooled read"];
const JDBC: [&str; 2] = ["JDBC", "Pooled JDBC"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    VirtualIp,
    AppHost,
    MultiHost,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    PowerLoss,
    /// From the other members. Clients and their hosts still reach it.
    Partition,
}

type Victim = fn(&Complete) -> &String;

const FAULTS: [(&str, Victim, Fault); 5] = [
    ("primary-power-loss", |roles| &roles.primary, Fault::PowerLoss),
    ("primary-partition", |roles| &roles.primary, Fault::Partition),
    ("sync-power-loss", |roles| &roles.sync, Fault::PowerLoss),
    ("sync-partition", |roles| &roles.sync, Fault::Partition),
    ("async-partition", |roles| &roles.other, Fault::Partition),
];

pub(crate) fn virtual_ip() -> Group {
    let layout = Layout::VirtualIp;
    let mut sections = layout.faults(&FAULTS);
    sections.extend(layout.disturbances());
    sections.push(Section::new("switchover-candidate-lost", candidate_lost));
    layout.group(sections)
}

pub(crate) fn app_host() -> Group {
    Layout::AppHost.group(Layout::AppHost.faults(&FAULTS[..3])).with_host(HOST)
}

pub(crate) fn multi_host() -> Group {
    let layout = Layout::MultiHost;
    let mut sections = layout.faults(&FAULTS[..2]);
    sections.extend(layout.disturbances().take(1));
    sections.push(Section::new("long-partition", long_partition));
    layout.group(sections)
}

/// An installed layout.
struct Scene<'a> {
    layout: Layout,
    quickstart: Quickstart<'a>,
    cluster: Cluster<'a>,
    login: Server,
}

impl Layout {
    fn group(self, sections: Vec<Section>) -> Group {
        let sections = sections.into_iter().map(|section| section.after(INSTALL).undone_by(heal));
        Group::new([Section::new(INSTALL, move |site| self.install(site))].into_iter().chain(sections).collect())
            .on_hosts(&DATABASES)
    }

    fn faults(self, faults: &[(&'static str, Victim, Fault)]) -> Vec<Section> {
        let section = |&(name, victim, fault)| Section::new(name, move |site| self.open(site)?.lose(victim, fault));
        faults.iter().map(section).collect()
    }

    fn disturbances(self) -> impl Iterator<Item = Section> {
        DISTURBANCES.into_iter().map(move |slug| Section::new(slug, move |site| self.open(site)?.ride_out(slug)))
    }

    fn install(self, site: &Site<'_>) -> Result<String> {
        let option = match self {
            Self::VirtualIp => Some(format!("--virtual-ip={VIRTUAL_IP}")),
            Self::AppHost => Some(format!("--app-host={}", site.lab.host(HOST)?.address())),
            Self::MultiHost => None,
        };
        let quickstart = Quickstart::of(site.lab)?;
        quickstart.init(&Site::programs(), &option.as_deref().into_iter().chain(["--pooler"]).collect::<Vec<_>>())?;
        quickstart.install(&Site::programs())?;
        if self == Self::AppHost {
            let (host, password) = (site.lab.host(HOST)?, self.open(site)?.login.password);
            packages(&host, &[&release::current().adapt("postgresql-client-15")])?;
            put(&host, "/root/.pgpass", &format!("*:*:*:app:{password}\n"), ("root", "0600"))?;
        }
        Ok(quickstart.printed("Connect")?)
    }

    fn open<'a>(self, site: &Site<'a>) -> Result<Scene<'a>> {
        let address = match self {
            Self::VirtualIp => (VIRTUAL_IP, WRITE_PORT).into(),
            Self::AppHost => (site.lab.host(HOST)?.address(), 5432).into(),
            Self::MultiHost => (site.lab.host("db3")?.address(), WRITE_PORT).into(),
        };
        let quickstart = Quickstart::of(site.lab)?;
        let cluster = quickstart.cluster(address)?;
        Ok(Scene { layout: self, login: quickstart.application(&cluster)?, quickstart, cluster })
    }

    /// The clients that the layout moves quickly, and those that are quick only if they begin after the fault.
    /// `docs/guides/connecting.md` describes these limits.
    fn clients(self, fault: Fault) -> (Vec<&'static str>, &'static [&'static str]) {
        match (self, fault) {
            (Self::VirtualIp, _) => ([&LIBPQ[..], &JDBC].concat(), &[]),
            (Self::AppHost, _) => (LIBPQ.into(), &[]),
            (Self::MultiHost, Fault::PowerLoss) => (LIBPQ.into(), &JDBC),
            (Self::MultiHost, Fault::Partition) => (Vec::new(), &["Connect", "Read only", "JDBC"]),
        }
    }
}

impl Scene<'_> {
    fn client(&self, label: &str, text: &str, connections: Connections) -> Result<Workload> {
        let mut driver = if label.contains("JDBC") {
            Driver::jdbc(text, connections, &self.cluster.lab.controller_directory()?)?
        } else {
            Driver::libpq(text, connections)
        };
        if is_reader(label) {
            driver = driver.reading();
        }
        if self.layout == Layout::AppHost {
            driver = driver.on(&self.cluster.host(HOST)?)?;
        }
        let client = Workload::drive(&self.login, driver)?;
        client.await_more(3, CONVERGED).with_context(|| format!("{label}, {connections}"))?;
        Ok(client)
    }

    /// Makes the victim the balancer that clients use, and returns it.
    fn expose(&self, victim: Victim) -> Result<Host> {
        if self.layout == Layout::MultiHost {
            // The first host of the printed strings.
            faults::lead(&self.cluster, &self.cluster.host("db1")?, CONVERGED)?;
        }
        faults::await_separation(&self.cluster)?;
        let host = self.cluster.host(victim(&self.cluster.await_complete(CONVERGED)?))?;
        if self.layout == Layout::VirtualIp {
            move_virtual_ip(&self.cluster, &PGHA, &host)?;
        }
        Ok(host)
    }

    fn lose(&self, victim: Victim, fault: Fault) -> Result<String> {
        let victim = self.expose(victim)?;
        let others: Vec<_> = DATABASES.into_iter().filter(|name| *name != victim.name()).collect();
        let (mut clients, (early, late)) = (Vec::new(), self.layout.clients(fault));
        for (label, connections) in early.into_iter().flat_map(|label| [(label, Open), (label, New)]) {
            clients.push((label, connections, self.client(label, &self.quickstart.printed(label)?, connections)?));
        }
        let printed = self.quickstart.printed("Connect")?;
        let survivor = format!("{}:{WRITE_PORT}", self.cluster.host(others[1])?.address());
        let hosts = printed.split(['@', '/']).nth(3).context("no hosts")?;
        let spared = if self.layout == Layout::AppHost { printed.clone() } else { printed.replace(hosts, &survivor) };
        let surviving = self.client("Connect", &spared, Open)?;
        for client in clients.iter().map(|(_, _, client)| client).chain([&surviving]) {
            client.lap();
        }

        match fault {
            Fault::PowerLoss => victim.power_off()?,
            Fault::Partition => victim.cut_partly(Direction::Both, &others)?,
        }
        thread::sleep(MARGIN);
        for &label in late {
            let client = self.client(label, &self.quickstart.printed(label)?, New)?;
            client.lap();
            clients.push((label, New, client));
        }
        for (label, connections, client) in &clients {
            client.await_more(5, CONVERGED).with_context(|| format!("{label}, {connections}"))?;
        }
        surviving.await_more(5, CONVERGED)?;
        let reference = surviving.lap();
        let gaps: Vec<_> =
            clients.iter().map(|(label, connections, client)| (label, connections, client.lap())).collect();
        let listed = gaps.iter().map(|(label, connections, gap)| format!("{label}, {connections}: {gap:.1?}"));
        let summary = format!("surviving balancer: {reference:.1?}; {}", listed.collect::<Vec<_>>().join("; "));
        let is_quick = gaps.iter().all(|(_, connections, gap)| *gap <= reference + MARGIN + connections.pause());
        restore(&victim)?;
        self.cluster.await_complete(CONVERGED)?;
        for (label, _, client) in clients.into_iter().filter(|(label, ..)| !is_reader(label)) {
            let report = client.finish()?;
            ensure!(report.holds(), "{label}: {report}");
        }
        ensure!(is_quick && reference < FAILOVER, "{summary}");
        Ok(summary)
    }

    fn ride_out(&self, slug: &str) -> Result<String> {
        let disturbance = ALL.iter().find(|it| it.slug == slug).context("no such disturbance")?;
        self.expose(|roles| &roles.primary)?;
        let (uri, ports) = (self.quickstart.printed("Connect")?, &[Port::ON_MEMBERS, Port::POOLED].concat());
        let trial = Trial { cluster: &self.cluster, software: &PGHA, login: &self.login, ports, uri: Some(&uri) };
        let outcome = trial.run(disturbance, Duration::from_secs(20))?;
        ensure!(outcome.meets(disturbance.expectation), "{outcome:#}");
        Ok(outcome.to_string())
    }
}

fn is_reader(label: &str) -> bool {
    label.to_lowercase().contains("read")
}

fn restore(host: &Host) -> pgha_lab::Result<()> {
    if host.is_on()? { host.heal() } else { host.power_on() }
}

fn heal(site: &Site<'_>) -> Result<()> {
    Ok(site.lab.in_parallel(restore)?)
}

/// The candidate of a switchover loses power at its start. That costs what the loss alone costs, also if it has the archive.
fn candidate_lost(site: &Site<'_>) -> Result<String> {
    let scene = Layout::VirtualIp.open(site)?;
    let mut notes = Vec::new();
    // The other standby stays synchronous after the first round.
    for _ in 0..2 {
        faults::lead(&scene.cluster, &scene.cluster.host("db1")?, CONVERGED)?;
        let primary = scene.expose(|roles| &roles.primary)?;
        let name = scene.cluster.await_complete(CONVERGED)?.sync;
        let candidate = scene.cluster.host(&name)?;
        let client = scene.client("Pooled", &scene.quickstart.printed("Pooled")?, Open)?;
        let switchover = format!("pghactl switchover --candidate {name} --yes 2>&1");
        let said = thread::scope(|scope| {
            let switchover = scope.spawn(|| primary.exec(&switchover));
            thread::sleep(Duration::from_millis(300));
            candidate.power_off()?;
            anyhow::Ok(switchover.join().ok().context("the switchover panicked")??.stdout)
        })?;
        client.await_more(100, CONVERGED)?;
        let gap = client.lap();
        candidate.power_on()?;
        scene.cluster.await_complete(CONVERGED)?;
        let report = client.finish()?;
        ensure!(report.holds() && gap < FAILOVER && !said.contains("transaction"), "{name}: {report}\n{said}");
        notes.push(format!("{name}: {gap:.1?}, `{}`", said.lines().last().unwrap_or_default()));
    }
    Ok(notes.join("; "))
}

/// The first balancer is isolated for longer than the outage limit, with pooled clients. It serves no old data, and its pooler
/// does not block a switchover afterwards.
fn long_partition(site: &Site<'_>) -> Result<String> {
    let scene = Layout::MultiHost.open(site)?;
    let victim = scene.expose(|roles| &roles.primary)?;
    let mut clients = Vec::new();
    for (label, connections) in [("Pooled", Open), ("Pooled", New), ("Pooled read", Open), ("Pooled read", New)] {
        clients.push(scene.client(label, &scene.quickstart.printed(label)?, connections)?);
    }
    let begun = Instant::now();
    victim.cut_partly(Direction::Both, &["db2", "db3"])?;
    thread::sleep(Duration::from_secs(75));
    let read = victim.address();
    ensure!(within(|| TcpStream::connect((read, WRITE_PORT + 1)))?.is_err(), "the isolated read port accepts clients");
    let pooled = scene.login.at((read, 6433).into()).query("SELECT", Duration::from_secs(5));
    ensure!(pooled.is_err(), "the isolated pooler serves old data");
    thread::sleep(Duration::from_secs(110).saturating_sub(begun.elapsed()));
    victim.heal()?;
    let before = scene.cluster.await_complete(CONVERGED)?;
    clients.iter().try_for_each(|client| client.await_more(10, CONVERGED))?;
    scene.cluster.host(&before.primary)?.run("pghactl switchover --yes")?;
    let after = scene.cluster.await_complete(CONVERGED)?;
    ensure!(after.primary != before.primary, "{} is still the primary", after.primary);
    Ok(format!("no stale read; switched over from {} to {}", before.primary, after.primary))
}
