//! The phases of an outage, from the agents' logs.

use anyhow::Result;
use pgha_lab::cluster::DATABASES;

use crate::site::Site;

const SHUTDOWN: &str = "has shut down for the upgrade";

/// Each phase, and what an agent logs at its end. The primary comes before its standby.
const PHASES: [(&str, &str); 11] = [
    ("pg_upgrade", "step=\"pg_upgrade\""),
    ("manifest and sync", "job=converting"),
    ("fetch", "step=\"fetch\""),
    ("link", "step=\"link\""),
    ("standby's sync", "job=converting"),
    ("commit", "code=\"switching_version\""),
    ("agent's restart", "pgha-agent started"),
    ("primary's start", "job=starting PostgreSQL"),
    ("standby's start", "code=\"changing_sync_names\""),
    ("synchronous standby", "code=\"adding_sync_standby\""),
    ("release", "code=\"admitting_clients\""),
];

/// The seconds of each phase of the only upgrade since this Unix time. They add up to the write gap `gap`.
pub(super) fn describe(site: &Site<'_>, since: u64, gap: f64) -> Result<String> {
    let mut lines = Vec::<(f64, String)>::new();
    for name in DATABASES {
        let log = site.lab.host(name)?.run(&format!("journalctl --unit=pgha-agent --since=@{since} -o short-unix"))?;
        lines.extend(log.lines().filter_map(|line| Some((line.split(' ').next()?.parse().ok()?, line.to_owned()))));
    }
    lines.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut rest = lines.iter();
    let mut next = |text: &str| {
        let skipped = rest.clone().position(|(_, line)| line.contains(text))?;
        rest.nth(skipped).map(|(time, _)| *time)
    };
    let Some(begun) = next(SHUTDOWN) else { return Ok("the shutdown is not in the log".to_owned()) };
    let (mut last, mut parts) = (begun, Vec::new());
    for (phase, end) in PHASES {
        parts.push(match next(end) {
            Some(time) => format!("{phase} {:.2}", time - std::mem::replace(&mut last, time)),
            None => format!("{phase} not in the log"),
        });
    }
    parts.push(format!("drain, shutdown and reconnection {:.2}", gap - (last - begun)));
    let statistics = lines.iter().find_map(|(_, line)| line.split_once("step=\"statistics\" millis="));
    parts.extend(statistics.map(|(_, millis)| format!("beside the standby's start {millis} ms of statistics")));
    Ok(parts.join(", "))
}
