//! Measures what one disturbance costs the clients.

use std::{thread, time::Duration};

use super::{
    catalog::{Disturbance, Hosts},
    outcome::Outcome,
};
use crate::{
    Error, Result,
    cluster::{BALANCER, Cluster, Complete, DATABASES},
    faults::{CONVERGED, Software, await_zookeeper},
    sql::{Rows, Server},
    wait::until,
    workload::{
        Connections, Driver, Settings, Workload,
        sessions::{Port, Sessions},
    },
};

/// Rows that show that writing goes on.
const MORE_ROWS: usize = 10;
/// The sessions stay open for so long after ZooKeeper and writes are back, because a failover may still follow.
const AFTERMATH: Duration = Duration::from_secs(4);
/// The timeouts of the client that reconnects, and so the resolution of its measurements.
const IMPATIENT: Duration = Duration::from_secs(1);

/// The cluster and the clients of a trial.
#[derive(Debug)]
pub struct Trial<'a> {
    /// It must be healthy, or become so by itself.
    pub cluster: &'a Cluster<'a>,
    /// What manages it.
    pub software: &'a Software,
    /// The clients' login on the write port.
    pub login: &'a Server,
    /// The ports on which sessions are held.
    pub ports: &'a [Port],
    /// A libpq URI for one more session, which has that string's timeouts. It needs the password and the database of `login`.
    pub uri: Option<&'a str>,
}

impl Trial<'_> {
    /// Fails only if the disturbance cannot be injected or the cluster does not recover.
    pub fn run(&self, disturbance: &Disturbance, length: Duration) -> Result<Outcome> {
        let cluster = self.cluster;
        await_zookeeper(cluster, Duration::ZERO)?;
        let before = State::await_healthy(cluster)?;
        let Complete { primary, sync, other } = &before.roles;
        let hosts = Hosts {
            databases: [cluster.host(primary)?, cluster.host(sync)?, cluster.host(other)?],
            balancer: cluster.host(BALANCER).ok(),
            agent: (self.software.agent)(),
        };
        let sessions = Sessions::open(self.login, self.ports)?;
        // Only one, because each connection that it abandons may occupy a backend until the disturbance ends.
        let reconnecting = Workload::start(Settings {
            writers: 1,
            connect_timeout: IMPATIENT,
            statement_timeout: IMPATIENT,
            ..Settings::paced(self.login.clone())
        })?;
        let stock =
            self.uri.map(|uri| Workload::drive(self.login, Driver::libpq(uri, Connections::Open))).transpose()?;
        stock.iter().chain([&reconnecting]).try_for_each(|client| client.await_more(MORE_ROWS, CONVERGED))?;

        let ended = (disturbance.inject)(&hosts, length)?;

        reconnecting.await_more(MORE_ROWS, CONVERGED)?;
        await_zookeeper(cluster, Duration::ZERO)?;
        thread::sleep(AFTERMATH);
        State::await_healthy(cluster)?;
        let mut sessions = sessions.finish(ended)?;
        if let Some(stock) = stock {
            stock.await_more(MORE_ROWS, CONVERGED)?;
            let report = stock.finish()?;
            sessions.opened += 1;
            sessions.lost += report.lost;
            sessions.ended.extend(report.first_error.map(|(when, why)| format!("libpq, after {when:.1} s: {why}")));
        }
        reconnecting.await_more(MORE_ROWS, CONVERGED)?;
        let resumed_after = reconnecting.resumed_after(ended).unwrap_or_else(|| ended.elapsed()).as_secs_f64();
        let rows = reconnecting.finish()?;
        Error::unless(rows.refused_kept == 0, || format!("rejected rows exist:\n{rows}"))?;
        let after = State::await_healthy(cluster)?;
        Ok(Outcome {
            role_changes: after.timeline.abs_diff(before.timeline).max((after.roles.primary != *primary).into()),
            restarts: before.started.iter().zip(&after.started).filter(|(before, after)| before != after).count(),
            write_gap: rows.longest_gap,
            resumed_after,
            lost: rows.lost + sessions.lost,
            sessions,
        })
    }
}

/// What is compared before and after.
struct State {
    roles: Complete,
    timeline: u32,
    /// The start time of each member's postmaster.
    started: Vec<Rows>,
}

impl State {
    /// The agents' view may be older than a restart or a demotion, so the servers must confirm it.
    fn await_healthy(cluster: &Cluster<'_>) -> Result<Self> {
        until("an answer from every member", CONVERGED, || {
            Ok(Self::read(cluster, cluster.await_complete(CONVERGED)?).map_err(|error| error.to_string()))
        })
    }

    fn read(cluster: &Cluster<'_>, roles: Complete) -> Result<Self> {
        let query = "select left(pg_walfile_name(pg_current_wal_lsn()), 8) from pg_stat_replication \
                     where state = 'streaming' having count(*) >= 2";
        let rows = cluster.ask(&roles.primary, query)?;
        let timeline = rows.iter().flatten().flatten().find_map(|digits| u32::from_str_radix(digits, 16).ok());
        let timeline = timeline.ok_or_else(|| Error::State(format!("{} lacks a standby", roles.primary)))?;
        let started = DATABASES.iter().map(|name| cluster.ask(name, "select pg_postmaster_start_time()"));
        Ok(Self { roles, timeline, started: started.collect::<Result<_>>()? })
    }
}
