//! Three and seven members. ZooKeeper stays on the first three.

use std::fmt::Write as _;
use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::cluster::BALANCER;

use super::operations::{failover_and_rejoin, idle, switchover};
use super::trial::{Trial, case};
use crate::sections::Group;
use crate::site::Site;

const HOSTS: [&str; 8] = ["db1", "db2", "db3", "db4", "db5", "db6", "db7", BALANCER];
const FIRST: usize = 3;

pub(crate) fn group() -> Group {
    case(|site| site.converge().map(|_| "three members".to_owned()), measure, [FIRST, 7]).on_hosts(&HOSTS)
}

fn measure(site: &Site<'_>, members: usize) -> Result<String> {
    let mut inventory = site.text().to_owned();
    for name in &HOSTS[FIRST..members] {
        let address = site.lab.host(name)?.address();
        write!(inventory, "\n[[hosts]]\nname = \"{name}\"\naddress = \"{address}\"\nroles = [\"postgres\"]\n")?;
    }
    fs::write(site.inventory(), inventory)?;
    site.converge()?;
    let trial = Trial::new(site, &HOSTS[..members])?;
    trial.record(format!("{members} members"));
    trial.settle()?;
    trial.time("run without changes", || site.converge())?;
    idle(&trial)?;
    switchover(&trial)?;
    failover_and_rejoin(&trial)?;
    trial.under_load(|workload| {
        trial.outage("rolling restart", workload, || {
            let run = trial.time("rolling restart", || site.order("restart", &[]))?;
            ensure!(run.code == Some(0), "exit status {:?}:\n{}", run.code, run.text);
            Ok(())
        })
    })?;
    Ok(trial.finish())
}
