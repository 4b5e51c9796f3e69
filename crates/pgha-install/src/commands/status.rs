//! `pgha-install status`: how the hosts are, beside what the inventory says.

use pgha_core::diagnostics::finding::ENDANGER_RECOVERY;

use crate::engine::plan::HostPlan;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::Host;
pub use crate::output::status::HostStatus;
use crate::roles::units;

impl HostStatus {
    /// Puts together what is known of a host.
    pub fn of(host: &Host, facts: Option<&Facts>, plan: Option<&HostPlan>) -> Self {
        let name = host.name.to_string();
        let Some(facts) = facts else { return Self { host: name, ..Self::default() } };
        let services = [
            (Role::Postgres, units::AGENT),
            (Role::Postgres, units::POSTGRES),
            (Role::Zookeeper, units::ZOOKEEPER),
            (Role::Haproxy, units::HAPROXY),
            (Role::Archive, units::PGBACKREST),
        ];
        let stands =
            |(role, unit): &(Role, &str)| host.has(*role) && facts.units.contains_key(*unit) && !facts.runs(unit);
        let answers = |path: &str| facts.agent.get(path) == Some(&200);
        let member = match () {
            () if answers("primary") => "primary",
            () if answers("replica") => "standby",
            () if host.tags.noloadbalance => "no reads",
            () => "not ready",
        };
        let server = match (&facts.ensemble, facts.zookeeper_followers) {
            (None, _) => "no quorum",
            (Some(_), Some(_)) => "leader",
            (Some(ensemble), None) if ensemble.voters.number_at(&host.cluster_address).is_some() => "follower",
            (Some(_), None) => "no vote",
        };
        Self {
            host: name,
            answers: true,
            member: host.has(Role::Postgres).then_some(member),
            zookeeper: host.has(Role::Zookeeper).then_some(server),
            stopped: services.into_iter().filter(stands).map(|(_, unit)| unit).collect(),
            differences: plan.map_or(0, |plan| plan.items.len()),
            postgres: host.has(Role::Postgres).then(|| facts.packages.get("postgresql-15").cloned()).flatten(),
            certified_until: facts.certified_until.as_ref().and_then(|end| Some(end.get(..10)?.to_owned())),
            findings: facts
                .findings
                .iter()
                .filter(|it| ENDANGER_RECOVERY.contains(&it.code.as_str()))
                .cloned()
                .collect(),
        }
    }

    /// Whether nothing is to be done about it.
    pub fn is_well(&self) -> bool {
        let bad =
            |state: Option<&str>| state.is_some_and(|state| ["not ready", "no quorum", "no vote"].contains(&state));
        self.answers && !bad(self.member) && !bad(self.zookeeper) && self.stopped.is_empty() && self.findings.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::wire::rest::FindingView;

    use super::*;
    use crate::host::facts::UnitFact;
    use crate::output::status::table;

    #[test]
    fn only_findings_that_endanger_a_recovery_need_attention() {
        use pgha_core::diagnostics::finding::Finding;

        let hosts = "hosts = [{ name = 'db1', address = '10.0.0.1', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let cluster = crate::inventory::parse("t", hosts).unwrap();
        let status = |finding: Finding| {
            let facts =
                Facts { findings: vec![FindingView::new(&finding, jiff::Timestamp::UNIX_EPOCH)], ..Facts::default() };
            HostStatus { member: None, zookeeper: None, ..HostStatus::of(&cluster.hosts[0], Some(&facts), None) }
        };
        assert!(status(Finding::RoleRepaired { role: "replicator".to_owned(), what: "password".to_owned() }).is_well());
        let unready = status(Finding::NoSpaceForClone { directory: "/data".to_owned() });
        assert!(!unready.is_well());
        assert!(table(&[unready]).contains("\ndb1: no_space_for_clone: the disk of /data"));
    }

    #[test]
    fn a_host_is_told_in_a_line() {
        let hosts = "{ name = \"db1\", address = \"10.0.0.1\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }, \
                     { name = \"db2\", address = \"10.0.0.2\", roles = [\"postgres\"] }";
        let cluster = crate::inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let until = Some("2027-01-31 12:00:00Z".to_owned());
        let mut facts = Facts { zookeeper_followers: Some(0), certified_until: until, ..Facts::default() };
        facts.ensemble =
            crate::host::ensemble::Ensemble::read("server.1=10.0.0.1:2888:3888:participant;2181\nversion=1");
        facts.agent.insert("primary".to_owned(), 200);
        facts.units.insert(units::PGBACKREST.to_owned(), UnitFact::default());
        let known = HostStatus::of(&cluster.hosts[0], Some(&facts), None);
        assert!(!known.is_well());
        let away = HostStatus::of(&cluster.hosts[1], None, None);
        let told = table(&[known, away]);
        let lines: Vec<Vec<&str>> = told
            .lines()
            .map(|line| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect())
            .collect();
        assert_eq!(
            lines[1],
            ["db1", "primary", "leader", "stopped: pgha-pgbackrest.service", "up to date", "until 2027-01-31", "-"]
        );
        assert_eq!(lines[2], ["db2", "?", "?", "unreachable", "?", "?", "?"]);
    }
}
