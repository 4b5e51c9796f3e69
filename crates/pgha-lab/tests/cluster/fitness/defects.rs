//! The ways in which the tests make a standby unfit while it keeps streaming.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use pgha_lab::{
    Host,
    cluster::{BALANCER, DATABASES},
    faults::{self, CONVERGED},
    wait::until,
};

use crate::{applications::balancer::ADMIN_SOCKET, disturbances, site::Site};

/// Sets `data`, `bin` and `key` for a script.
pub(super) const PATHS: &str = "set -e; cd /; . /run/pgha/postgres.env; data=$PGDATA; bin=$(echo /usr/lib/postgresql/*/bin); \
    key=$(sed -n \"s/^ssl_key_file = '\\(.*\\)'/\\1/p\" $data/postgresql.conf)";

pub(crate) struct Defect {
    pub(crate) name: &'static str,
    cause: &'static str,
    repair: &'static str,
    /// The finding's code, and words from its text.
    finding: [&'static str; 2],
}

pub(crate) const STATE_DISK_FULL: Defect = Defect {
    name: "state-disk-full",
    cause: "mkdir -p /run/full; mount -t tmpfs -o size=1m,mode=700,uid=postgres tmpfs /run/full; \
            find /var/lib/pgha -maxdepth 1 -type f ! -name 'probe*' -exec cp -a -t /run/full {} +; ! cat /dev/zero >/run/full/filler; \
            mount --bind /run/full /var/lib/pgha",
    repair: "umount --lazy /var/lib/pgha /run/full",
    finding: ["promotion_blocked", "No space left"],
};
pub(crate) const PORT_CLOSED: Defect = Defect {
    name: "port-closed",
    cause: "nft 'table inet closed { chain input { type filter hook input priority 0; tcp dport 5432 drop; }; }'",
    repair: "nft delete table inet closed",
    finding: ["port_unreachable", "no load balancer"],
};
pub(crate) const POLKIT_MASKED: Defect = Defect {
    name: "polkit-masked",
    cause: "systemctl mask --now polkit",
    repair: "systemctl unmask polkit",
    finding: ["start_blocked", "polkit"],
};

const OTHERS: [Defect; 11] = [
    Defect {
        name: "port closed for members",
        cause: "nft 'table inet closed { chain input { type filter hook input priority 0; \
                ip saddr != 10.77.0.14 tcp dport 5432 reject with tcp reset; }; }'",
        finding: ["port_unreachable", "no other member"],
        ..PORT_CLOSED
    },
    Defect {
        name: "agent's port closed for the balancer",
        cause: "nft 'table inet closed { chain input { type filter hook input priority 0; \
                ip saddr 10.77.0.14 tcp dport 8008 drop; }; }'",
        ..PORT_CLOSED
    },
    Defect {
        name: "guard stopped",
        cause: "systemctl stop pgha-guard",
        repair: "systemctl start pgha-guard",
        finding: ["promotion_blocked", "pgha-guard"],
    },
    Defect {
        name: "run directory read-only",
        cause: "chmod u-w /run/pgha",
        repair: "chmod u+w /run/pgha",
        finding: ["promotion_blocked", "cannot write to /run/pgha"],
    },
    Defect {
        name: "polkit's rule removed",
        cause: "mv /etc/polkit-1/rules.d/50-pgha.rules /root",
        repair: "mv /root/50-pgha.rules /etc/polkit-1/rules.d",
        ..POLKIT_MASKED
    },
    Defect {
        name: "program not executable",
        cause: "chmod a-x $bin/postgres",
        repair: "chmod a+x $bin/postgres",
        finding: ["start_blocked", "cannot run"],
    },
    Defect {
        name: "invalid configuration file",
        cause: "echo 'misspelled = 1' >>$data/postgresql.base.conf",
        repair: "sed -i /misspelled/d $data/postgresql.base.conf",
        finding: ["start_blocked", "misspelled"],
    },
    Defect {
        name: "socket directory read-only",
        cause: "chmod u-w /run/postgresql",
        repair: "chmod u+w /run/postgresql",
        finding: ["start_blocked", "/run/postgresql"],
    },
    Defect {
        name: "data directory readable by all",
        cause: "chmod o+r $data",
        repair: "chmod o-r $data",
        finding: ["start_blocked", "with the mode 07"],
    },
    Defect {
        name: "key truncated",
        cause: "cp $key /root/key; truncate --size=0 $key",
        repair: "dd if=/root/key of=$key status=none; rm /root/key",
        finding: ["start_blocked", "postgres.pem"],
    },
    Defect {
        name: "key readable by all",
        cause: "chmod o+r $key",
        repair: "chmod o-r $key",
        finding: ["start_blocked", "with the mode 06"],
    },
];

impl Defect {
    pub(super) fn cause(&self, host: &Host) -> Result<()> {
        Ok(host.run(&format!("{PATHS}; {}", self.cause)).map(drop)?)
    }

    pub(super) fn await_finding(&self, host: &Host) -> Result<()> {
        await_report(host, self.name, |report| self.finding.iter().all(|words| report.contains(words)))
    }

    pub(super) fn repair(&self, host: &Host) -> Result<()> {
        host.run(&format!("{PATHS}; {}", self.repair))?;
        await_report(host, &format!("the end of {}", self.name), |report| !report.contains(self.finding[0]))
    }
}

pub(super) fn await_report(host: &Host, what: &str, is_right: impl Fn(&str) -> bool) -> Result<()> {
    Ok(until(&format!("a report of {what}"), Duration::from_secs(40), || {
        let report = host.run(&format!("sleep 0.3; pghactl why {} --format json", host.name()))?;
        Ok(if is_right(&report) { Ok(()) } else { Err(report) })
    })?)
}

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    site.extend("[postgres]\npackages = [\"nftables\"]")?;
    disturbances::install(site)
}

/// Each is reported while it lasts. Meanwhile the checks of the healthy members' ports do not reach their logs.
pub(crate) fn others(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let roles = cluster.await_complete(CONVERGED)?;
    let (host, healthy) = (cluster.host(&roles.other)?, cluster.host(&roles.sync)?);
    await_no_write_sessions(&cluster.host(BALANCER)?, healthy.name())?;
    let (since, mut slowest) = (healthy.run("date +%s")?, Duration::ZERO);
    for defect in &OTHERS {
        defect.cause(&host)?;
        let caused = Instant::now();
        defect.await_finding(&host)?;
        slowest = slowest.max(caused.elapsed());
        defect.repair(&host)?;
    }
    let log = healthy.run(&format!("journalctl -u pgha-postgres --since @{}", since.trim()))?;
    // The kernel completes the handshake of a check that is held up for 200 ms.
    ensure!(log.matches("connection received: host=10.").count() < OTHERS.len(), "the checks are logged:\n{log}");
    Ok(format!("{} defects, each reported within {slowest:.1?}", OTHERS.len()))
}

/// HAProxy probes the port of a former primary for as long as it has sessions there, and PostgreSQL logs those probes. A session
/// whose client left during a power loss cannot be shut down: it lasts until the next TCP retransmission, at most 120 s.
fn await_no_write_sessions(balancer: &Host, standby: &str) -> Result<()> {
    let script = format!("{ADMIN_SOCKET} show stat | grep '^primary,{standby},' | cut -d, -f5");
    Ok(until(&format!("the end of the write port's sessions on {standby}"), Duration::from_secs(130), || {
        let sessions = balancer.run(&script)?;
        Ok(if sessions.trim() == "0" { Ok(()) } else { Err(format!("{} sessions", sessions.trim())) })
    })?)
}

/// Undoes what a failed section may have left.
pub(crate) fn repair_all(site: &Site<'_>) -> Result<()> {
    for name in DATABASES {
        let host = site.lab.host(name)?;
        if host.is_on()? {
            for defect in [STATE_DISK_FULL, PORT_CLOSED, POLKIT_MASKED].iter().chain(&OTHERS) {
                host.exec(&format!("{PATHS}; {}", defect.repair))?;
            }
            host.exec("pghactl resume")?;
        }
    }
    Ok(faults::repair(&site.cluster()?)?)
}
