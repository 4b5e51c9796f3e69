//! Disk faults on the primary: full, read-only or stalled.

use super::{
    fault::{Fault, Impact},
    limits::{CONVERGED, SOON},
    scene::{Scene, lead},
    software::data_dir,
};
use crate::{Disk, Error, Host, Kind, Result, wait::until};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "disk-full",
        name: "data disk full",
        required: "Failover; the former primary rejoins once space is freed.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: disk_full,
    },
    Fault {
        slug: "wal-disk-full",
        name: "WAL disk full",
        required: "Failover; the former primary rejoins once space is freed.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: wal_disk_full,
    },
    Fault {
        slug: "disk-read-only",
        name: "data file system read-only after an error",
        required: "Failover; the former primary rejoins after a reboot.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: read_only,
    },
    Fault {
        slug: "disk-stalls",
        name: "data disk stalls for 3.5 s",
        required: "PostgreSQL keeps running as primary.",
        essential: false,
        machine: false,
        impact: Impact::Outage(4),
        inject: stalls,
    },
];

fn disk_full(scene: &Scene<'_>) -> Result<String> {
    let scene = on_own_disk(scene, Disk::Databases)?;
    full(&scene.primary()?, Disk::Databases, || {
        let successor = scene.successor()?;
        scene.writes()?;
        Ok(successor)
    })
}

fn wal_disk_full(scene: &Scene<'_>) -> Result<String> {
    let scene = on_own_disk(scene, Disk::Wal)?;
    full(&scene.primary()?, Disk::Wal, || {
        // Segments that were there for later are room for WAL still: they are used up.
        until("a full WAL disk", SOON, || {
            let switched = scene.cluster.ask(&scene.before.primary, "select pg_switch_wal()");
            Ok(if switched.is_err() { Ok(()) } else { Err("there was room for another segment".to_owned()) })
        })?;
        let successor = scene.successor()?;
        scene.writes()?;
        Ok(successor)
    })
}

fn read_only(scene: &Scene<'_>) -> Result<String> {
    let scene = on_own_disk(scene, Disk::Databases)?;
    let host = scene.primary()?;
    host.fail_disk(Disk::Databases)?;
    let successor = scene.successor().and_then(|successor| scene.writes().map(|()| successor));
    // It is checked when the host boots, and takes writes after that alone.
    host.power_off()?;
    host.power_on()?;
    successor
}

/// A disk that answers again within the time of a lease is no reason to lead no more.
fn stalls(scene: &Scene<'_>) -> Result<String> {
    let at = Disk::Databases.mount_point();
    let stall = format!("fsfreeze --freeze {at} && sleep 3.5; fsfreeze --unfreeze {at}");
    on_own_disk(scene, Disk::Databases)?.undisturbed(|host| host.run(&stall).map(drop))
}

/// Keeps a disk full for as long as `meanwhile` lasts.
fn full<T>(host: &Host, disk: Disk, meanwhile: impl FnOnce() -> Result<T>) -> Result<T> {
    let at = disk.mount_point();
    // The most of it without writing it; what is left then is no round number of anything.
    let filled = host.run(&format!(
        "free=$(df --output=avail --block-size=1M {at} | tail --lines=1) && \
         fallocate --length=$((free - 16))MiB {at}/filler && ! dd if=/dev/zero of={at}/filler.rest bs=4K 2> /dev/null"
    ));
    let result = filled.and_then(|_| meanwhile());
    let freed = host.run(&format!("rm --force {at}/filler {at}/filler.rest"));
    result.and_then(|result| freed.map(|_| result))
}

/// The same cluster, led by a host that has the disk: a standby gets it while it is off, and takes over in order.
fn on_own_disk<'a>(scene: &Scene<'a>, disk: Disk) -> Result<Scene<'a>> {
    let primary = scene.primary()?;
    let standbys = scene.others().into_iter().map(|name| scene.host(name)).collect::<Result<Vec<_>>>()?;
    let fitted = std::iter::once(&primary).chain(&standbys).find(|host| host.has_disk(disk));
    let host = if let Some(host) = fitted {
        host
    } else {
        let container = standbys.iter().find(|host| host.kind() == Kind::Container);
        let host = container.ok_or_else(|| Error::State("no standby is a container".to_owned()))?;
        host.shutdown()?;
        host.fit_disk(disk)?;
        host.power_on()?;
        scene.cluster.await_complete(CONVERGED)?;
        host
    };
    if disk == Disk::Wal {
        move_wal(host)?;
    }
    Ok(Scene { before: lead(scene.cluster, host, CONVERGED)?, ..*scene })
}

/// Puts `pg_wal` on the disk for it, unless it is there.
fn move_wal(host: &Host) -> Result<()> {
    let (wal, disk) = (format!("{}/pg_wal", data_dir()), Disk::Wal.mount_point());
    let moved = host.run(&format!(
        "test -L {wal} || {{ systemctl stop pgha-agent && rm --recursive --force {disk}/pg_wal && mv {wal} {disk}/ && \
         ln --symbolic {disk}/pg_wal {wal} && chown --no-dereference postgres:postgres {disk} {wal} && \
         systemctl start pgha-agent; }}"
    ));
    moved.map(drop)
}
