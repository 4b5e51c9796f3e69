//! `pgha-install status`: shows the state of each host, and its differences from the inventory.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all, join4};
use pgha_client::Client;
use pgha_core::diagnostics::finding::{ENDANGER_RECOVERY, STOP_APPLICATIONS};
use pgha_core::restore::TestResult;
use pgha_inventory::model::{Cluster, Host};

use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::engine::maintenance::updates::waiting_updates;
use crate::engine::outcome::Outcome;
use crate::engine::plan::{HostPlan, Plan, SqlObject};
use crate::engine::restore_command::read_copies;
use crate::engine::site::agents::{SiteAgents, SiteHosts};
use crate::engine::{measurements, stages};
use crate::host::agent::Agent;
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::host::remote::Remote;
use crate::host::run_log;
use crate::operations::restore::copy;
use crate::operations::site::summary::summarize;
use crate::output::event::Event;
use crate::output::status::HostStatus;
use crate::preflight;
use crate::roles::descriptor::{State, StatusColumn};
use crate::roles::{numbered_repositories, registry};

/// How many entries of the run log are shown.
const RECENT_RUNS: usize = 5;

const AGENT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(context: &Context) -> Result<Outcome, CommandError> {
    let blueprint = context.blueprint()?;
    let run = context.with_hosts(&blueprint, async |hosts| {
        let (inventory, cluster, secrets) = (&context.options.inventory, &blueprint.cluster, &blueprint.secrets);
        let mut agents = SiteAgents::new(SiteHosts { inventory, cluster, secrets, remotes: &hosts.remotes });
        let (facts, copies, known, site) = join4(
            stages::gather_reachable(hosts),
            join_all(hosts.members().map(read_copies)),
            join_all(hosts.members().map(known_tests)),
            OptionFuture::from(cluster.has_site().then_some(&mut agents).map(SiteAgents::observe)),
        )
        .await;
        let mut facts = facts?;
        if let Err(failure) = Box::pin(stages::add_catalog(hosts, &mut facts)).await {
            hosts.remark(failure.to_string());
        }
        let site = site.map(|site| summarize(&site, None));
        let copies = || hosts.members().zip(&copies).filter_map(|(remote, copies)| Some((remote, copies.as_ref()?)));
        let stored = copies().filter_map(|(_, it)| it.last_test.clone());
        let repositories: Vec<u32> = numbered_repositories(cluster, &facts).into_keys().collect();
        let restore_tests = current_tests(&repositories, known.into_iter().flatten().chain(stored));
        // Without a plan there are no differences to show; an installation reports why it failed.
        let (plans, database) =
            Plan::make(&blueprint, &facts).map(|plan| (plan.hosts, plan.database)).unwrap_or_default();
        let status = |host: &Host| {
            let name = host.name.as_str();
            let mut status =
                HostStatus::of(&blueprint.cluster, host, facts.get(name), plans.iter().find(|plan| plan.host == name));
            if facts.get(name).is_some_and(|facts| facts.catalog.is_some()) {
                status.differences += database.objects.len();
            }
            status
        };
        let statuses: Vec<HostStatus> = blueprint.cluster.hosts.iter().map(status).collect();
        let mut warnings: Vec<String> =
            lost_quorum(&facts).into_iter().chain(preflight::warnings(&blueprint, &facts)).collect();
        let outdated = stages::outdated_inventory(&blueprint, hosts.options, &facts);
        let problems = database.dropped.iter().map(SqlObject::loss).chain(outdated);
        warnings.extend(problems.map(|problem| problem.to_string()));
        let is_healthy = statuses.iter().all(HostStatus::is_healthy)
            && warnings.is_empty()
            && site.as_ref().is_none_or(|site| site.problems.is_empty())
            && restore_tests.iter().all(|test| test.failure.is_none());
        hosts.reporter.report(&Event::Status {
            hosts: statuses,
            measured: measurements::load(&measurements::path(&context.options.inventory)),
            last_backup: facts
                .values()
                .filter_map(|facts| registry::ALL.iter().find_map(|role| role.reporting().last_backup(cluster, facts)))
                .max(),
            runs: run_log::recent(facts.values(), RECENT_RUNS),
            restore_tests,
            copies: copies().filter_map(|(remote, it)| Some(copy::side_copy(remote, it.requested()?))).collect(),
        });
        if let Some(site) = site {
            hosts.reporter.report(&Event::SiteStatus { sites: vec![site] });
        }
        for warning in warnings {
            hosts.remark(warning);
        }
        let updates = Box::pin(waiting_updates(&blueprint, &hosts.remotes)).await;
        for remark in Box::pin(stages::single_copies(hosts, &facts)).await.into_iter().chain(updates) {
            hosts.remark(remark);
        }
        Ok(if is_healthy { Outcome::Done(0) } else { Outcome::SomeFailed })
    });
    Box::pin(run).await
}

/// Not a preflight warning, which `recover` itself would print.
fn lost_quorum(all: &BTreeMap<String, Facts>) -> Option<String> {
    let is_installed = all.values().any(|facts| Manifest::of(facts).is_some());
    (is_installed && all.values().all(|facts| facts.ensemble.is_none())).then(|| {
        "no reachable ZooKeeper server has a quorum, so no primary can be elected: bring the missing servers back or, if \
         most are permanently lost, run `pgha-install recover` (see docs/guides/disaster-recovery.md)"
            .to_owned()
    })
}

/// The restore tests that a member's agent knows of; none if it does not answer.
async fn known_tests(remote: &Remote<'_>) -> Vec<TestResult> {
    let mut agent = Agent::new(&remote.session, AGENT_TIMEOUT);
    let Ok(reply) = agent.query(Client::restore_test).await else { return Vec::new() };
    reply.answer().unwrap_or_default().restore_tests
}

/// The last test of each repository that the inventory still has, oldest first.
fn current_tests(repositories: &[u32], results: impl IntoIterator<Item = TestResult>) -> Vec<TestResult> {
    let mut tests = TestResult::per_repository(results);
    tests.retain(|test| test.repository.is_none_or(|number| repositories.contains(&number)));
    tests
}

impl HostStatus {
    /// `facts` is `None` for an unreachable host.
    fn of(cluster: &Cluster, host: &Host, facts: Option<&Facts>, plan: Option<&HostPlan>) -> Self {
        let zone = host.zone.as_ref().map(ToString::to_string);
        let mut status = Self { host: host.name.to_string(), zone, answers: facts.is_some(), ..Self::default() };
        let mut roles = registry::ALL.to_vec();
        roles.retain(|role| cluster.hosts.iter().any(|host| role.runs_on(cluster, host)));
        roles.sort_by_key(|role| role.own_role());
        for role in roles {
            // Every host has every column, which is empty without the role.
            let facts = facts.filter(|_| role.own_role().is_some_and(|own| host.has(own)));
            for column in role.reporting().status_columns() {
                status.add(*column, cluster, host, facts);
            }
            let Some(facts) = facts else { continue };
            let units = role.services().iter().filter(|it| (it.in_status)(host, facts)).map(|it| it.unit);
            status.stopped.extend(units.filter(|unit| facts.units.contains_key(*unit) && !facts.runs(unit)));
        }
        if let Some(facts) = facts {
            status.differences = plan.map_or(0, |plan| plan.items.len());
            status.certified_until = facts.certified_until.as_ref().and_then(|end| Some(end.get(..10)?.to_owned()));
            let is_urgent = |code: &str| ENDANGER_RECOVERY.contains(&code) || STOP_APPLICATIONS.contains(&code);
            let findings = facts.findings.iter().filter(|it| is_urgent(&it.code));
            status.findings = findings.cloned().collect();
        }
        status
    }

    fn add(&mut self, column: StatusColumn, cluster: &Cluster, host: &Host, facts: Option<&Facts>) {
        match column {
            StatusColumn::State(name, read) => {
                let state = facts.map(|facts| read(host, facts));
                self.has_unhealthy_state |= matches!(state, Some(State::Unhealthy(_)));
                self.states.insert(name, state.map(State::text));
            }
            StatusColumn::Version(name, read) => {
                self.versions.insert(name, facts.and_then(|facts| read(cluster, facts)));
            }
        }
    }

    /// Whether the host needs no attention.
    fn is_healthy(&self) -> bool {
        self.answers && !self.has_unhealthy_state && self.stopped.is_empty() && self.findings.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::wire::rest::FindingView;

    use super::*;
    use crate::host::ensemble::Ensemble;
    use crate::host::facts::{FileFact, UnitFact};
    use crate::host::manifest;
    use crate::output::status::table;

    #[test]
    fn an_installation_without_a_quorum_gets_the_next_step() {
        let text = Some(r#"{ "installation": "i", "cluster": "t", "resources": {} }"#.to_owned());
        let files = [(manifest::PATH.to_owned(), FileFact { text, ..FileFact::default() })].into();
        let installed = Facts { files, ..Facts::default() };
        let ensemble = Ensemble::read("server.1=10.0.0.1:2888:3888:participant;2181\nversion=1");
        let note = |facts: Facts| lost_quorum(&[("db1".to_owned(), facts)].into());
        assert_eq!(note(Facts::default()), None);
        assert_eq!(note(Facts { ensemble, ..installed.clone() }), None);
        assert!(note(installed).unwrap().contains("`pgha-install recover`"));
    }

    #[test]
    fn only_findings_that_endanger_a_recovery_or_stop_applications_need_attention() {
        use pgha_core::diagnostics::finding::Finding;

        let hosts = "hosts = [{ name = 'db1', address = '10.0.0.1', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let cluster = pgha_inventory::parse("t", hosts).unwrap();
        let status = |finding: Finding| {
            let facts =
                Facts { findings: vec![FindingView::new(&finding, jiff::Timestamp::UNIX_EPOCH)], ..Facts::default() };
            HostStatus { has_unhealthy_state: false, ..HostStatus::of(&cluster, &cluster.hosts[0], Some(&facts), None) }
        };
        assert!(
            status(Finding::RoleRepaired { role: "replicator".to_owned(), what: "password".to_owned() }).is_healthy()
        );
        assert!(!status(Finding::DiskFilling { volume: "data".to_owned() }).is_healthy());
        let unready = status(Finding::NoSpaceForClone { directory: "/data".to_owned() });
        assert!(!unready.is_healthy());
        assert!(table(&[unready]).contains("\ndb1: no_space_for_clone: the disk of /data"));
    }

    #[test]
    fn a_failed_restore_test_is_shown_until_its_repository_is_removed() {
        let results: Vec<TestResult> = serde_json::from_str(
            r#"[{"member":"db1","started":"2027-01-24T05:00:00Z","duration_seconds":1,"repository":2,"failure":"damaged"},
                {"member":"db1","started":"2027-01-31T05:00:00Z","duration_seconds":1,"repository":1}]"#,
        )
        .unwrap();
        assert_eq!(current_tests(&[1, 2], results.clone()), results);
        assert_eq!(current_tests(&[1, 3], results.clone()), results[1..]);
    }

    #[test]
    fn each_host_is_one_row_of_the_table() {
        let hosts = "{ name = \"db1\", address = \"10.0.0.1\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }, \
                     { name = \"db2\", address = \"10.0.0.2\", roles = [\"postgres\"] }";
        let cluster = pgha_inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let until = Some("2027-01-31 12:00:00Z".to_owned());
        let mut facts = Facts { zookeeper_followers: Some(0), certified_until: until, ..Facts::default() };
        facts.ensemble = Ensemble::read("server.1=10.0.0.1:2888:3888:participant;2181\nversion=1");
        facts.agent.insert("primary".to_owned(), 200);
        facts.units.insert("pgha-pgbackrest.service".to_owned(), UnitFact::default());
        let known = HostStatus::of(&cluster, &cluster.hosts[0], Some(&facts), None);
        assert!(!known.is_healthy());
        let unreachable = HostStatus::of(&cluster, &cluster.hosts[1], None, None);
        assert_eq!(
            serde_json::to_string(&unreachable).unwrap(),
            concat!(
                r#"{"host":"db2","answers":false,"member":null,"zookeeper":null,"stopped":[],"differences":0,"#,
                r#""postgres":null,"certified_until":null,"findings":[]}"#
            )
        );
        let text = table(&[known, unreachable]);
        let lines: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect())
            .collect();
        assert_eq!(
            lines[1],
            ["db1", "primary", "leader", "stopped: pgha-pgbackrest.service", "up to date", "until 2027-01-31", "-"]
        );
        assert_eq!(lines[0], ["HOST", "MEMBER", "ZOOKEEPER", "SERVICES", "INVENTORY", "CERTIFICATES", "POSTGRES"]);
        assert_eq!(lines[2], ["db2", "?", "?", "unreachable", "?", "?", "?"]);
    }
}
