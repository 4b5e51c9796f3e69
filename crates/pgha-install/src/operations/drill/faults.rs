//! Injects the faults on the primary's host. None of them needs the installer in order to end.

use std::time::{Duration, Instant};

use pgha_commands::drill::{Isolate, Partition};
use pgha_inventory::model::{Cluster, Host};
use pgha_ssh::quote;
use tokio::time::{sleep, timeout};

use super::plan::isolation;
use super::targets::Targets;
use crate::host::force;
use crate::host::remote::Remote;
use crate::output::event::Failure;
use crate::roles::keepalived;
use crate::roles::postgres::names::{PGHACTL, POSTGRES_UNIT};

/// `pghactl` gives up earlier.
const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(180);
const NFT_TIMEOUT: Duration = Duration::from_secs(60);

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
pub(super) async fn require_nftables(cluster: &Cluster, member: &Remote<'_>) -> Result<(), Failure> {
    member
        .run_checked("check for nftables", "nft list tables >/dev/null")
        .await
        .map_err(|failure| Failure { hint: Some("install nftables there, or omit --isolate".to_owned()), ..failure })?;
    member.ask("check the rules for --isolate", &Isolate::Check(partition(cluster, member.host)), NFT_TIMEOUT).await
}

/// It spares the SSH ports of all hosts, because the control node may be any of them. A forwarded port usually leads to 22.
fn partition(cluster: &Cluster, victim: &Host) -> Partition {
    let peers = cluster.hosts.iter().filter(|host| host.name != victim.name);
    Partition {
        peers: peers.map(|host| host.cluster_address.as_str().to_owned()).collect(),
        seconds: isolation(cluster).as_secs(),
        ssh_ports: cluster.hosts.iter().map(|host| host.ssh.port).chain([22]).collect(),
        keepalived: keepalived::names::CONFIG.into(),
    }
}

/// Cuts the primary off from the inventory's other hosts. Returns when the isolation has expired, or after Ctrl-C.
pub(super) async fn isolate(targets: &Targets<'_>, primary: &Remote<'_>, step: &str) -> Result<(), Failure> {
    let length = isolation(targets.cluster);
    primary.ask(step, &Isolate::Begin(partition(targets.cluster, primary.host)), NFT_TIMEOUT).await?;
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
    member.ask(step, &Isolate::End, NFT_TIMEOUT).await
}
