//! Post-install checks: connect through HAProxy, open the statistics page, verify WAL archiving, report the agents' findings.

mod archive;
mod balancer;
mod pooler;
mod standby_cluster;
mod virtual_ip;

use futures_util::future::join_all;

use crate::engine::apply::Run;
use crate::engine::gates::{MemberRole, Warnings};
use crate::engine::outcome::Outcome;
use crate::host::remote::Remote;
use crate::roles::{HealthCheck, site};

impl Run<'_> {
    /// Runs all checks concurrently.
    pub(crate) async fn verify(&self, primary: &Remote<'_>) -> Result<(), Outcome> {
        if self.blueprint.cluster.has_site() {
            if self.member(primary, true).await.map_err(|failure| self.fail(failure))? != MemberRole::Primary {
                let mut results = Box::pin(self.verify_standby_cluster(primary)).await;
                for member in self.with(HealthCheck::Member) {
                    let warnings = member.warnings(self.plan.changes() > 0).await;
                    results.push(warnings.map(|warnings| self.report_warnings(member, &warnings, false)));
                }
                return self.judge(&results);
            }
            if site::is_standby(&self.blueprint.cluster, self.facts) {
                self.remark("the run began without a primary: run again to apply roles and databases".to_owned());
            }
        }
        let standbys = self.with(HealthCheck::Member).count() - 1;
        let plural = if standbys == 1 { "" } else { "s" };
        self.verified(format!("{} is the primary, with {standbys} standby{plural}", primary.name()));
        let balancers = self.with(HealthCheck::Routing);
        let has_changes = self.plan.changes() > 0;
        let (mut results, members, archive, virtual_ip) = tokio::join!(
            join_all(balancers.map(|balancer| self.verify_balancer(balancer, primary, standbys > 0))),
            join_all(self.with(HealthCheck::Member).map(|member| member.warnings(has_changes))),
            Box::pin(self.verify_archive(primary)),
            Box::pin(self.verify_virtual_ip())
        );
        results.extend(join_all(self.with(HealthCheck::Routing).map(|host| self.verify_pooler(host, primary))).await);
        let archiving_works = matches!(archive, Ok(true));
        for (member, warnings) in self.with(HealthCheck::Member).zip(members) {
            results.push(warnings.map(|warnings| self.report_warnings(member, &warnings, archiving_works)));
        }
        results.push(archive.map(drop));
        results.extend(self.blueprint.cluster.virtual_ip.is_some().then_some(virtual_ip));
        self.judge(&results)
    }

    fn report_warnings(&self, member: &Remote<'_>, warnings: &Warnings, archiving_works: bool) {
        let name = member.name();
        if warnings.pending_restart {
            let how = "`sudo pghactl restart --cluster --pending` restarts the affected members, one at a time";
            self.remark(format!("{name}: some settings take effect only after PostgreSQL is restarted: {how}"));
        }
        // A new primary fails to archive until the stanza exists, and its finding can be older than the check.
        for finding in warnings.findings.iter().filter(|it| !(archiving_works && it.code == "archiving_fails")) {
            self.remark(format!("{name}: {} ({})", finding.text, finding.advice));
        }
    }
}
