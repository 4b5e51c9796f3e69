//! Injects the faults on the primary's host. None of them needs the installer in order to end.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::plan::isolation;
use super::targets::Targets;
use crate::host::force;
use crate::host::remote::Remote;
use crate::host::scripts::ISOLATE;
use crate::output::event::Failure;
use crate::roles::postgres::names::{PGHACTL, POSTGRES_UNIT};
use crate::ssh::quote;

/// `pghactl` gives up earlier.
const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(180);

/// Without `--force`, a long transaction through the pooler calls the switchover off.
pub(super) async fn switch_over(
    targets: &Targets<'_>,
    remote: &Remote<'_>,
    step: &str,
    candidate: Option<&str>,
) -> Result<(), Failure> {
    let candidate = candidate.map(|name| format!(" --candidate {}", quote(name))).unwrap_or_default();
    let command = force::script(&format!("{PGHACTL} switchover --yes{candidate}"), targets.hosts.options.force);
    let output = remote.run(step, &command, &[], SWITCHOVER_TIMEOUT).await?;
    if output.ok() { Ok(()) } else { Err(remote.failure(step, output.error_summary())) }
}

/// Kills the postmaster. The agent treats that like any crash.
pub(super) async fn kill_postgres(primary: &Remote<'_>, step: &str) -> Result<(), Failure> {
    let command = format!(
        "pid=$(systemctl show -P MainPID {POSTGRES_UNIT}); \
         [ \"${{pid:-0}}\" -gt 1 ] || {{ echo 'PostgreSQL is not running' >&2; exit 1; }}; kill -KILL \"$pid\""
    );
    primary.run_checked(step, &command).await
}

/// Fails unless a member can be isolated.
pub(super) async fn require_nftables(member: &Remote<'_>) -> Result<(), Failure> {
    member.run_checked("check for nftables", "nft list tables >/dev/null").await.map_err(|failure| Failure {
        hint: Some("run `apt-get install nftables` there, or omit --isolate".to_owned()),
        ..failure
    })
}

/// Cuts the primary off from the inventory's other hosts. Returns when the isolation has expired, or after Ctrl-C.
pub(super) async fn isolate(targets: &Targets<'_>, primary: &Remote<'_>, step: &str) -> Result<(), Failure> {
    let length = isolation(targets.cluster);
    let peers = targets.cluster.hosts.iter().filter(|host| host.name != primary.host.name);
    let arguments = ["begin".to_owned(), length.as_secs().to_string(), primary.host.ssh.port.to_string()];
    let command = ISOLATE.command(arguments.into_iter().chain(peers.map(|host| host.cluster_address.clone())));
    primary.run_checked(step, &command).await?;
    let began = Instant::now();
    targets.hosts.report_wait(primary, step, &format!("isolated for {} s", length.as_secs()));
    while began.elapsed() < length && !targets.hosts.options.interrupt.is_requested() {
        sleep(Duration::from_millis(50)).await;
    }
    // The rules expire in any case, and a host that has been reset has none.
    if !matches!(timeout(Duration::from_secs(5), end_isolation(primary, step)).await, Ok(Ok(()))) {
        let host = primary.name();
        targets.hosts.remark(format!("the nftables table pgha_drill may remain on {host}; it has no further effect"));
    }
    Ok(())
}

pub(super) async fn end_isolation(member: &Remote<'_>, step: &str) -> Result<(), Failure> {
    member.run_checked(step, &ISOLATE.command(["end"])).await
}
