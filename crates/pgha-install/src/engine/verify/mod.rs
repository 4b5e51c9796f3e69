//! Post-install checks: connect through HAProxy, open the statistics page, verify WAL archiving, report the agents' findings.

mod archive;
mod balancer;
mod pooler;
mod standby_cluster;
mod virtual_ip;

use futures_util::future::join_all;

use self::archive::verify_archive;
use self::balancer::verify_balancer;
use self::pooler::verify_pooler;
use self::standby_cluster::verify_standby_cluster;
use self::virtual_ip::verify_virtual_ip;
use crate::engine::apply::Run;
use crate::engine::gates::{MemberRole, Warnings, member_warnings};
use crate::engine::outcome::Outcome;
use crate::host::remote::Remote;
use crate::roles::site;

/// Runs all checks concurrently.
pub(crate) async fn verify(run: &Run<'_>, primary: &Remote<'_>) -> Result<(), Outcome> {
    if run.blueprint.cluster.has_site() {
        if run.member(primary, true).await.map_err(|failure| run.fail(failure))? != MemberRole::Primary {
            let mut results = Box::pin(verify_standby_cluster(run, primary)).await;
            for member in run.members() {
                let warnings = member_warnings(member, run.plan.changes_services()).await;
                results.push(warnings.map(|warnings| report_warnings(run, member, &warnings, false)));
            }
            return run.judge(&results);
        }
        if site::is_standby(&run.blueprint.cluster, run.facts) {
            run.remark("the run began without a primary: run again to apply roles and databases".to_owned());
        }
    }
    let standbys = run.members().count() - 1;
    let plural = if standbys == 1 { "" } else { "s" };
    run.verified(format!("{} is the primary, with {standbys} standby{plural}", primary.name()));
    let balancers = run.balancers();
    let has_changes = run.plan.changes_services();
    let (mut results, members, archive, virtual_ip) = tokio::join!(
        join_all(balancers.map(|balancer| verify_balancer(run, balancer, primary, standbys > 0))),
        join_all(run.members().map(|member| member_warnings(member, has_changes))),
        Box::pin(verify_archive(run, primary)),
        Box::pin(verify_virtual_ip(run))
    );
    results.extend(join_all(run.balancers().map(|host| verify_pooler(run, host, primary))).await);
    let archiving_works = matches!(archive, Ok(true));
    for (member, warnings) in run.members().zip(members) {
        results.push(warnings.map(|warnings| report_warnings(run, member, &warnings, archiving_works)));
    }
    results.push(archive.map(drop));
    results.extend(run.blueprint.cluster.virtual_ip.is_some().then_some(virtual_ip));
    run.judge(&results)
}

fn report_warnings(run: &Run<'_>, member: &Remote<'_>, warnings: &Warnings, archiving_works: bool) {
    let name = member.name();
    if warnings.pending_restart {
        let how = "`sudo pghactl restart --cluster --pending` restarts the affected members, one at a time";
        run.remark(format!("{name}: some settings take effect only after PostgreSQL is restarted: {how}"));
    }
    // A new primary fails to archive until the stanza exists, and its finding can be older than the check.
    for finding in warnings.findings.iter().filter(|it| !(archiving_works && it.code == "archiving_fails")) {
        run.remark(format!("{name}: {} ({})", finding.text, finding.advice));
    }
}
