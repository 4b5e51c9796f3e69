//! What all sections share: the delay, the check for clones and rewinds, the agents' reasons after a failure, and the repair.

use std::time::UNIX_EPOCH;

use anyhow::{Result, anyhow, ensure};

use super::health::{await_healthy, wait};
use super::layout::{DR, FOREIGN_STANDBY, MAIN, MEMBERS, Sites};
use crate::forbidden_jobs;
use crate::sections::Section;
use crate::site::Site;

/// What an agent logs after these jobs.
pub(crate) const CLONE: &str = "cloned source=";
pub(crate) const REWIND: &str = "rewound source=";

/// The agents' logs since a point in time.
pub(super) struct Journal {
    command: String,
}

impl Journal {
    pub(super) fn from_now() -> Result<Self> {
        Ok(Self { command: format!("journalctl --unit=pgha-agent --since=@{}", UNIX_EPOCH.elapsed()?.as_secs() + 1) })
    }

    fn read(&self, sites: &Sites<'_>, member: &str) -> Result<String> {
        Ok(sites.host(member)?.run(&self.command)?)
    }

    /// For a job that must have run. A pattern that never matches would let every section pass.
    pub(super) fn require(&self, sites: &Sites<'_>, member: &str, job: &str) -> Result<()> {
        ensure!(self.read(sites, member)?.contains(job), "{member} has not logged `{job}`; has the message changed?");
        Ok(())
    }
}

/// A section during which no member may run the `forbidden` jobs.
pub(crate) fn new(
    name: &'static str,
    check: fn(&Sites<'_>) -> Result<String>,
    forbidden: &'static [&'static str],
) -> Section {
    Section::new(name, move |site| {
        let sites = &Sites::connect(site)?;
        let journal = Journal::from_now()?;
        let note = check(sites).map_err(|error| anyhow!("{error:#}\n{}", reasons(sites)))?;
        for member in MEMBERS {
            let log = journal.read(sites, member)?;
            forbidden_jobs::check(member, &log, forbidden).map_err(|error| anyhow!("{note}; but {error}"))?;
        }
        Ok(note)
    })
}

fn reasons(sites: &Sites<'_>) -> String {
    let describe = |member: &str| match sites.json(member, "/pgha") {
        Ok(status) => {
            let keys = ["code", "reason", "since", "timeline", "position", "site", "findings"];
            format!("{member}:{}", keys.map(|key| format!(" {key}={}", status[key])).concat())
        }
        Err(error) => format!("{member}: {error}"),
    };
    MEMBERS.into_iter().chain([FOREIGN_STANDBY]).map(describe).collect::<Vec<_>>().join("\n")
}

/// Undoes what a failed section may have left.
pub(crate) fn repair(controller: &Site<'_>) -> Result<()> {
    let sites = &Sites::connect(controller)?;
    sites.power_on()?;
    let fenced = wait("one primary site", || {
        let [main, dr] = [MAIN, DR].map(|site| sites.json(site.members[0], "/pgha"));
        let (main, dr) = (main?, dr?);
        match (main["site"]["mode"].as_str(), dr["site"]["mode"].as_str()) {
            (Some("fenced"), _) => Ok(Some(MAIN)),
            (_, Some("fenced")) => Ok(Some(DR)),
            (Some("primary"), Some("standby")) | (Some("standby"), Some("primary")) => Ok(None),
            modes => Err(anyhow!("the modes are {modes:?}")),
        }
    })?;
    if let Some(site) = fenced {
        sites.run("site rejoin", site.name, &["--yes"])?;
    }
    await_healthy(sites)?;
    for site in [MAIN, DR] {
        sites
            .host(site.members[0])?
            .run("pghactl config set slots=null postgresql.parameters.max_slot_wal_keep_size=null")?;
    }
    Ok(())
}
