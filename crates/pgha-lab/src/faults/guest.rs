//! Pauses and outages of a primary on a virtual machine. Unlike a container, it has a watchdog, and its clock and its
//! kernel pause too.

use std::{thread, time::Duration};

use super::{
    fault::{Fault, Impact},
    limits::MACHINE_TTL,
    power::freeze_until_failover,
    scene::Scene,
    watchdog::armed,
};
use crate::{Host, Result, cluster::DATABASES, host::at_once, net};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "guest-paused-with-standbys",
        name: "virtual machine and both standbys' hosts paused for 25 s",
        required: "PostgreSQL keeps running as primary; the host is not reset.",
        essential: false,
        machine: true,
        impact: Impact::Outage(MACHINE_TTL),
        inject: |scene| {
            let hosts = DATABASES.iter().map(|name| scene.host(name)).collect::<Result<Vec<_>>>()?;
            ridden_out(scene, || at_once(&hosts, Host::pause), || at_once(&hosts, Host::resume))
        },
    },
    Fault {
        slug: "guest-network-out",
        name: "network out between all hosts for 25 s, with the watchdog armed",
        required: "PostgreSQL keeps running as primary; the host is not reset.",
        essential: false,
        machine: true,
        impact: Impact::Outage(MACHINE_TTL),
        inject: |scene| ridden_out(scene, || net::lose_between_hosts(100), || net::lose_between_hosts(0)),
    },
    Fault {
        slug: "guest-paused",
        name: "virtual machine paused",
        required: "Failover; the former primary is fenced when it resumes.",
        essential: false,
        machine: true,
        impact: Impact::FailoverWithStoppedClock,
        inject: freeze_until_failover,
    },
];

/// The watchdog must be armed before, and again afterwards.
fn ridden_out(scene: &Scene<'_>, begin: impl Fn() -> Result<()>, end: impl Fn() -> Result<()>) -> Result<String> {
    let host = scene.primary()?;
    armed(&host)?;
    let summary = scene.undisturbed(|_| {
        let begun = begin();
        thread::sleep(Duration::from_secs(MACHINE_TTL));
        begun.and(end())?;
        scene.writes()
    })?;
    armed(&host)?;
    Ok(summary)
}
