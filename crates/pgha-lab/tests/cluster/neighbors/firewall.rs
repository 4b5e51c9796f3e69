//! pgha's nftables rules return after every kind of flush.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{faults::CONVERGED, wait::until};

use crate::site::Site;

const LIST: &str = "nft list table inet pgha";
/// Debian does not enable `nftables.service`, so the first start finds pgha's unit running.
const FLUSHES: [&str; 8] = [
    "systemctl start nftables",
    "systemctl reload nftables",
    "systemctl restart nftables",
    "systemctl stop nftables && systemctl start nftables",
    "systemctl stop nftables",
    "nft --file /etc/nftables.conf",
    "nft flush ruleset",
    "kill -KILL $(pgrep --oldest --exact keep-firewall) && nft delete table inet pgha",
];
/// Less than the interval at which `keep-firewall` checks without an event.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn flushed(site: &Site<'_>) -> Result<String> {
    set_firewall(site, true)?;
    let host = site.lab.host("db1")?;
    let rules = host.run(LIST)?;
    let restored = FLUSHES.into_iter().try_for_each(|flush| {
        host.run(flush)?;
        until(&format!("the rules after `{flush}`"), TIMEOUT, || {
            let listed = host.exec(LIST)?;
            Ok(if listed.stdout == rules { Ok(()) } else { Err(listed.stderr) })
        })
    });
    // Also after a failure: the rules keep the other sections from the agents.
    set_firewall(site, false)?;
    restored?;
    ensure!(!host.exec(LIST)?.success(), "the rules remain with `firewall = false`");
    site.cluster()?.await_complete(CONVERGED)?;
    Ok(format!("restored after {} kinds of flush", FLUSHES.len()))
}

fn set_firewall(site: &Site<'_>, on: bool) -> Result<()> {
    site.extend(&format!("[cluster]\nfirewall = {on}"))?;
    site.converge().map(drop)
}
