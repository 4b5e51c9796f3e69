//! Finds the servers of both sides, asks each topic for its differences, and judges them.

use futures_util::future::join_all;
use pgha_behavior::Difference;
use pgha_behavior::logins::is_narrower;
use pgha_commands::adopt::survey::{FindServer, Postmaster};
use pgha_inventory::model::{Cluster, Host};

use super::acceptance::{Acceptance, Purpose, judge};
use super::sides::{Kind, Manager, Move, New, Old, STEP, TIMEOUT, installed_release};
use super::{logins, outside, release, settings};
use crate::host::remote::Remote;
use crate::host::sql::Psql;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};

/// A host, and what runs its server on one side of a move.
pub(crate) type Place<'a> = (&'a Remote<'a>, Manager<'a>);

/// A move as its operation knows it.
pub(crate) struct Comparison<'a> {
    pub(crate) kind: Kind,
    /// pgha's side; the new one if it has both.
    pub(crate) cluster: &'a Cluster,
    pub(crate) old: Place<'a>,
    pub(crate) new: Vec<Place<'a>>,
}

impl Comparison<'_> {
    /// Fails only for differences that stop the move. What cannot be compared is a difference too, so that no fault of the
    /// comparison blocks an urgent move.
    pub(crate) async fn run(
        &self,
        purpose: Purpose,
        acceptance: &Acceptance,
        reporter: &Reporter,
    ) -> Result<(), Failure> {
        if matches!(self.kind, Kind::Adoption | Kind::SiteSwitchover) {
            let is_absent = |host: &&Host| self.new.iter().all(|(remote, _)| remote.host.name != host.name);
            for host in self.cluster.members().filter(is_absent) {
                let text = format!("{} is unreachable, so it is not compared and gets no missing files", host.name);
                reporter.report(&Event::Remark { text });
            }
        }
        let (found, mut all) = Box::pin(self.find(purpose, reporter)).await;
        if let Some(it) = &found {
            reporter.report(&Event::Waiting { what: "the comparison of behavior".to_owned() });
            all.extend(Box::pin(self.differences(it)).await);
        } else if all.is_empty() {
            return Ok(());
        }
        report(all, acceptance, purpose, reporter)
    }

    /// Only the logins that the new side adds, which take effect as soon as it runs. It needs no packages on the new hosts.
    pub(crate) async fn run_for_access(
        &self,
        purpose: Purpose,
        acceptance: &Acceptance,
        reporter: &Reporter,
    ) -> Result<(), Failure> {
        let (kind, version) = (self.kind, self.cluster.version);
        let new = self.new.iter().map(|&(remote, manager)| New {
            remote,
            manager,
            version,
            bin_dir: self.cluster.bin_dir(remote.host),
            standby: None,
        });
        let found = match Box::pin(old_side(self.old)).await {
            Ok(old) => {
                Box::pin(logins::differences(&Move { kind, old, new: new.collect(), carries: false, reporter })).await
            }
            Err(failure) => Err(failure),
        };
        let mut found = found.unwrap_or_else(|why| vec![unchecked("logins", &why)]);
        found.retain(|it| !is_narrower(it));
        if found.is_empty() { Ok(()) } else { report(found, acceptance, purpose, reporter) }
    }

    /// Only carries over the files, for servers that may need them to start. A comparison must follow.
    pub(crate) async fn carry_files(&self, reporter: &Reporter) {
        if let (Some(it), _) = Box::pin(self.find(Purpose::Preview, reporter)).await {
            let _reported_by_the_comparison = Box::pin(outside::differences(&it)).await;
        }
    }

    /// The servers that can be compared, and a difference for each of the others.
    async fn find<'a>(&'a self, purpose: Purpose, reporter: &'a Reporter) -> (Option<Move<'a>>, Vec<Difference>) {
        let (mut new, mut others) = (Vec::new(), Vec::new());
        let found = join_all(self.new.iter().map(|place| Box::pin(self.new_side(*place)))).await;
        for ((remote, _), found) in self.new.iter().zip(found) {
            let host = remote.name();
            match found {
                Ok(Some(found)) => new.push(found),
                Ok(None) if purpose == Purpose::Plan => reporter.report(&not_yet(&host)),
                Ok(None) => others.push(unchecked(&host, &remote.failure(STEP, "PostgreSQL is not installed"))),
                Err(failure) => others.push(unchecked(&host, &failure)),
            }
        }
        if new.is_empty() {
            return (None, others);
        }
        let old = Box::pin(old_side(self.old)).await;
        let old = old.inspect_err(|failure| others.push(unchecked(&self.old.0.name(), failure))).ok();
        (old.map(|old| Move { kind: self.kind, old, new, carries: purpose != Purpose::Plan, reporter }), others)
    }

    /// Both sides are the same servers, with the same programs.
    fn is_in_place(&self) -> bool {
        matches!(self.kind, Kind::Adoption | Kind::Return) && self.cluster.adoption_in_place().is_some()
    }

    /// `None` until PostgreSQL is installed.
    async fn new_side<'a>(&self, (remote, manager): Place<'a>) -> Result<Option<New<'a>>, Failure> {
        let (version, bin_dir) = (self.cluster.version, self.cluster.bin_dir(remote.host));
        if installed_release(remote, &bin_dir).await?.is_none() {
            return Ok(None);
        }
        let follows = !self.is_in_place() && !matches!(self.kind, Kind::MajorUpgrade | Kind::NewMember);
        // One that is down or cloning is compared like a host that has no server yet.
        let standby = if follows { find_server(remote, manager).await.ok() } else { None };
        Ok(Some(New { remote, manager, version, bin_dir, standby }))
    }

    async fn differences(&self, it: &Move<'_>) -> Vec<Difference> {
        let mut topics = vec![
            ("settings", Box::pin(settings::differences(it)).await),
            ("outside", Box::pin(outside::differences(it)).await),
            ("logins", Box::pin(logins::differences(it)).await),
        ];
        if !self.is_in_place() {
            topics.push(("release", Box::pin(release::differences(it)).await));
        }
        topics.into_iter().flat_map(|(topic, found)| found.unwrap_or_else(|why| vec![unchecked(topic, &why)])).collect()
    }
}

fn report(all: Vec<Difference>, acceptance: &Acceptance, purpose: Purpose, reporter: &Reporter) -> Result<(), Failure> {
    let (events, refusal) = judge(all, acceptance, purpose);
    for event in &events {
        reporter.report(event);
    }
    refusal.map_or(Ok(()), Err)
}

/// For `--plan`.
pub(crate) fn not_yet(host: &str) -> Event {
    Event::Remark { text: format!("{host}: its behavior can be compared only after the packages are installed") }
}

async fn old_side((remote, manager): Place<'_>) -> Result<Old<'_>, Failure> {
    let server = find_server(remote, manager).await?;
    let unsupported = |_| remote.failure(STEP, format!("PostgreSQL {} is not supported", server.major));
    Ok(Old { remote, manager, version: server.major.parse().map_err(unsupported)?, server })
}

async fn find_server(remote: &Remote<'_>, manager: Manager<'_>) -> Result<Postmaster, Failure> {
    let data_dir = match manager {
        Manager::Source(source) => source.data_dir.clone(),
        // It may be that of another version than the inventory's, or a subdirectory of a mount point.
        Manager::Pgha { cluster, .. } => {
            let text = Psql::on_port(cluster.port).run(remote, STEP, "SHOW data_directory").await?;
            text.trim_end_matches('\n').to_owned()
        }
    };
    remote.ask(STEP, &FindServer(data_dir), TIMEOUT).await
}

/// `subject` is a topic or a host.
fn unchecked(subject: &str, failure: &Failure) -> Difference {
    let host = failure.host.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
    let cause = failure.cause.split_whitespace().collect::<Vec<_>>().join(" ");
    let remedy = failure.hint.as_deref().unwrap_or("fix the cause, and run again");
    Difference::new("unchecked", subject, format!("the comparison has failed{host}: {cause}"), remedy)
}
