//! Faults that coincide with another fault, or with a failover, rewind or clone in progress.

use std::{process::Stdio, thread, time::Duration};

use super::{
    fault::{Fault, Impact},
    limits::{CONVERGED, SOON},
    scene::Scene,
    software::{PGHA, data_dir},
};
use crate::{Error, Host, Result, Target, cluster::BALANCER, quote, wait::until};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "primary-and-sync-lost",
        name: "power loss of the primary and the synchronous standby",
        required: "The remaining standby is not promoted; writes resume when the synchronous one is back.",
        essential: false,
        machine: false,
        impact: Impact::Outage(10),
        inject: two_lost,
    },
    Fault {
        slug: "killed-during-promotion",
        name: "power loss, then power loss of the successor during its promotion",
        required: "Writes resume when the hosts are back.",
        essential: false,
        machine: false,
        impact: Impact::Outage(10),
        inject: during_promotion,
    },
    Fault {
        slug: "killed-during-rewind",
        name: "power loss of a member during `pg_rewind`",
        required: "The member rejoins.",
        essential: false,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: during_rewind,
    },
    Fault {
        slug: "killed-during-copy",
        name: "power loss of a member during its base backup",
        required: "No failover; the member rejoins.",
        essential: false,
        machine: false,
        impact: Impact::Negligible,
        inject: during_copy,
    },
    Fault {
        slug: "primary-lost-in-switchover",
        name: "power loss during a switchover",
        required: "A standby takes over.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: in_switchover,
    },
    Fault {
        slug: "postmaster-killed-archive-frozen",
        name: "postmaster killed while the archive hangs",
        required: "Failover; the new primary gets a synchronous standby.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: without_archive,
    },
];

/// What is left may not lead: it may lack what was acknowledged. And alone it is no majority of the ensemble.
fn two_lost(scene: &Scene<'_>) -> Result<String> {
    let (primary, sync) = (scene.primary()?, scene.host(&scene.before.sync)?);
    primary.power_off()?;
    sync.power_off()?;
    thread::sleep(Duration::from_secs(8));
    let roles = scene.cluster.roles()?;
    Error::unless(roles.primaries.is_empty(), || format!("the asynchronous standby was promoted: {roles}"))?;
    sync.power_on()?;
    scene.writes()?;
    primary.power_on()?;
    scene.settled()
}

fn during_promotion(scene: &Scene<'_>) -> Result<String> {
    let (primary, sync) = (scene.primary()?, scene.host(&scene.before.sync)?);
    primary.power_off()?;
    // Postgres removes the file when recovery has ended, before it takes writes (xlogrecovery.c, FinishWalRecovery).
    await_moment(&sync, "the promotion", &format!("! test -e {}/standby.signal", data_dir()))?;
    sync.power_off()?;
    for host in [&primary, &sync] {
        host.power_on()?;
    }
    scene.writes()?;
    scene.settled()
}

/// A primary that was cut off has written what nobody else has: it must rewind, and dies while it does.
fn during_rewind(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    host.cut()?;
    let successor = scene.successor()?;
    scene.writes()?;
    host.heal()?;
    await_moment(&host, "pg_rewind", "pgrep --exact pg_rewind")?;
    host.power_off()?;
    host.power_on()?;
    Ok(successor)
}

fn during_copy(scene: &Scene<'_>) -> Result<String> {
    let host = scene.host(&scene.before.other)?;
    host.run(&format!("pghactl reinit {} --yes > /dev/null 2>&1 < /dev/null &", host.name()))?;
    await_moment(&host, "pg_basebackup", "pgrep --exact pg_basebackup")?;
    host.power_off()?;
    host.power_on()?;
    scene.settled()
}

fn in_switchover(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    let asking = format!("pghactl switchover --candidate {} --yes", scene.before.sync);
    let mut asked = scene.host(&scene.before.other)?.command("bash")?;
    let started = asked.args(["-c", &asking]).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = started.spawn().map_err(|source| Error::Io { what: "starting pghactl".to_owned(), source })?;
    await_moment(&host, "the shutdown of the former primary", "! pgrep --full 'postgres: .*[w]alwriter'")?;
    host.power_off()?;
    child.wait().map_err(|source| Error::Io { what: "waiting for pghactl".to_owned(), source })?;
    scene.writes()?;
    host.power_on()?;
    let complete = scene.cluster.await_complete(CONVERGED)?;
    Ok(format!("{} took over", complete.primary))
}

/// A standby whose stream ends turns to the archive, which takes the connection and says nothing.
fn without_archive(scene: &Scene<'_>) -> Result<String> {
    let (archive, server) = (scene.host(BALANCER)?, Target::unit("pgha-pgbackrest"));
    let primary = scene.primary()?;
    archive.freeze(&server)?;
    let result = PGHA.kill_postmaster(&primary).and_then(|()| {
        let successor = scene.successor()?;
        scene.writes()?;
        until("a synchronous standby of the new primary", SOON, || {
            let rows = scene.cluster.write("select from pg_stat_replication where sync_state in ('sync', 'quorum')")?;
            Ok(if rows.is_empty() { Err("there is none".to_owned()) } else { Ok(()) })
        })?;
        Ok(successor)
    });
    archive.thaw(&server)?;
    result
}

/// Looks as often as it can until a condition holds on a host; a moment passes quickly.
fn await_moment(host: &Host, what: &str, condition: &str) -> Result<()> {
    let watch = format!("until {condition} > /dev/null; do sleep 0.002; done");
    let seen = host.exec(&format!("timeout {} bash -c {}", SOON.as_secs(), quote(&watch)))?;
    if seen.success() {
        return Ok(());
    }
    let what = format!("{what} on {}", host.name());
    Err(Error::Timeout { what, waited: SOON, hint: seen.stderr })
}
