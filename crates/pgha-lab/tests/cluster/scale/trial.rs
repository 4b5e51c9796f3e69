//! One size of one case: a cluster with any number of members, clients that write throughout, and the figures.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use pgha_lab::cluster::Cluster;
use pgha_lab::sql::{Rows, Server};
use pgha_lab::wait::until;
use pgha_lab::workload::{Settings, Workload};
use pgha_lab::{Host, rest};
use serde::Deserialize;

use crate::sections::{Group, Section, print};
use crate::site::Site;

/// For one operation at the large size.
pub(super) const LIMIT: Duration = Duration::from_mins(20);
/// Rows that show that writing goes on.
const ROWS: usize = 50;

/// The sections of a case: `install`, and then `measure` with each of the two sizes.
pub(super) fn case(
    install: fn(&Site<'_>) -> Result<String>,
    measure: fn(&Site<'_>, usize) -> Result<String>,
    [small, large]: [usize; 2],
) -> Group {
    Group::new(vec![
        Section::new("install", install),
        Section::new("small", move |site| measure(site, small)).after("install"),
        Section::new("large", move |site| measure(site, large)).after("install"),
    ])
    .fail_fast()
}

pub(super) struct Trial<'a> {
    pub(super) site: &'a Site<'a>,
    pub(super) cluster: Cluster<'a>,
    /// The application's database behind HAProxy, as the superuser.
    pub(super) database: Server,
    /// The clients of [`Self::under_load`].
    pub(super) writers: Settings,
    members: &'a [&'a str],
    figures: RefCell<Vec<String>>,
}

/// The members of a healthy cluster that operations act on.
pub(super) struct Roles {
    pub(super) primary: Host,
    pub(super) synchronous: Host,
}

#[derive(Deserialize)]
struct View {
    members: Vec<Member>,
}

#[derive(Debug, Deserialize)]
struct Member {
    name: String,
    role: String,
    state: String,
}

impl<'a> Trial<'a> {
    pub(super) fn new(site: &'a Site<'a>, members: &'a [&'a str]) -> Result<Self> {
        let cluster = site.cluster()?;
        let database = Server { database: "app".to_owned(), ..cluster.balancer.clone() };
        let writers = Settings::paced(cluster.application(&site.secrets())?);
        Ok(Self { site, cluster, database, writers, members, figures: RefCell::default() })
    }

    pub(super) fn query(&self, statements: &str) -> Result<Rows> {
        Ok(self.database.query(statements, LIMIT)?)
    }

    /// Waits until `query` returns `expected` on every member.
    pub(super) fn await_on_all_members(&self, query: &str, expected: &Rows) -> Result<()> {
        for name in self.members {
            let server = self.database.at((self.cluster.host(name)?.address(), self.database.address.port()).into());
            until(&format!("the result of `{query}` on {name}"), LIMIT, || {
                Ok(match server.query(query, LIMIT) {
                    Ok(rows) if rows == *expected => Ok(()),
                    other => Err(format!("{other:?} instead of {expected:?}")),
                })
            })?;
        }
        Ok(())
    }

    /// Waits until all agents see one primary, from which all other members stream, one of them synchronously.
    pub(super) fn await_healthy(&self) -> Result<Roles> {
        let (primary, synchronous) = until("a healthy cluster", LIMIT, || {
            let mut agreed = None;
            for name in self.members {
                match self.roles_seen_by(&self.cluster.host(name)?) {
                    Ok(roles) if agreed.as_ref().is_none_or(|it| *it == roles) => agreed = Some(roles),
                    other => return Ok(Err(format!("{name} sees {other:?}"))),
                }
            }
            Ok(agreed.ok_or_else(|| "no members".to_owned()))
        })?;
        Ok(Roles { primary: self.cluster.host(&primary)?, synchronous: self.cluster.host(&synchronous)? })
    }

    fn roles_seen_by(&self, agent: &Host) -> Result<(String, String), String> {
        let answer = rest::get(agent, "/cluster", Duration::from_secs(1)).map_err(|error| error.to_string())?;
        let View { members } = serde_json::from_str(&answer.body).map_err(|error| error.to_string())?;
        let with_role = |role: &str| members.iter().find(|it| it.role == role).map(|it| it.name.clone());
        let streaming = members.iter().filter(|it| it.state == "streaming").count();
        let roles = with_role("leader").zip(with_role("sync_standby"));
        roles.filter(|_| streaming + 1 == self.members.len()).ok_or_else(|| format!("{members:?}"))
    }

    /// Waits until the standbys and the archive have caught up, and runs a checkpoint: what an earlier step has left must
    /// not count against the next one.
    pub(super) fn settle(&self) -> Result<Roles> {
        self.await_healthy()?;
        let is_idle = "SELECT WHERE NOT EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') \
                       AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn > 1000000)";
        until("standbys that have caught up, and an idle archiver", LIMIT, || {
            Ok(match self.database.query(is_idle, LIMIT) {
                Ok(rows) if !rows.is_empty() => Ok(()),
                other => Err(format!("{other:?}")),
            })
        })?;
        self.query("CHECKPOINT")?;
        for name in self.members {
            self.cluster.host(name)?.run("runuser -u postgres -- psql -Xqc CHECKPOINT")?;
        }
        self.await_healthy()
    }

    /// Runs `work` while four clients write, and checks that no acknowledged row is lost.
    pub(super) fn under_load(&self, work: impl FnOnce(&Workload) -> Result<()>) -> Result<()> {
        let workload = Workload::start(self.writers.clone())?;
        workload.await_more(ROWS, LIMIT)?;
        work(&workload)?;
        workload.await_more(ROWS, LIMIT)?;
        let report = workload.finish()?;
        ensure!(report.holds(), "{report}");
        Ok(())
    }

    /// Records the longest write outage during `work`.
    pub(super) fn outage(&self, name: &str, workload: &Workload, work: impl FnOnce() -> Result<()>) -> Result<()> {
        workload.lap();
        work()?;
        workload.await_more(ROWS, LIMIT)?;
        self.record(format!("{name} outage {:.2} s", workload.lap().as_secs_f64()));
        Ok(())
    }

    /// Records the duration of `work`.
    pub(super) fn time<T>(&self, name: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let started = Instant::now();
        let result = work()?;
        self.record(format!("{name} {:.1} s", started.elapsed().as_secs_f64()));
        Ok(result)
    }

    /// Prints the figure at once, because a section takes many minutes.
    pub(super) fn record(&self, figure: String) {
        print(&format!("           {figure}"));
        self.figures.borrow_mut().push(figure);
    }

    pub(super) fn finish(self) -> String {
        self.figures.into_inner().join(", ")
    }
}
