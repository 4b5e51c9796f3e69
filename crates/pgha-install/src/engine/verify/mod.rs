//! Post-install checks: connect through HAProxy, open the statistics page, verify WAL archiving, report the agents' findings.

mod archive;
mod balancer;

use futures_util::future::join_all;

use crate::engine::apply::Run;
use crate::engine::outcome::Outcome;
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::HealthCheck;

impl Run<'_> {
    /// Runs all checks concurrently.
    pub(crate) async fn verify(&self, primary: &Remote<'_>) -> Result<(), Outcome> {
        let standbys = self.with(HealthCheck::Member).count() - 1;
        self.verified(format!("{} is the primary; standbys: {standbys}", primary.name()));
        let balancers = self.with(HealthCheck::Routing);
        let (mut results, members, archive) = tokio::join!(
            join_all(balancers.map(|balancer| self.verify_balancer(balancer, primary, standbys > 0))),
            join_all(self.with(HealthCheck::Member).map(|member| self.report_warnings(member))),
            Box::pin(self.verify_archive(primary))
        );
        results.extend(members);
        results.push(archive);
        self.judge(&results)
    }

    async fn report_warnings(&self, member: &Remote<'_>) -> Result<(), Failure> {
        let (name, warnings) = (member.name(), member.warnings(self.plan.changes() > 0).await?);
        if warnings.pending_restart {
            let how = "`sudo pghactl restart --cluster --pending` restarts the affected members, one at a time";
            self.remark(format!("{name}: some settings take effect only after PostgreSQL is restarted: {how}"));
        }
        for finding in warnings.findings {
            self.remark(format!("{name}: {} ({})", finding.text, finding.advice));
        }
        Ok(())
    }
}
