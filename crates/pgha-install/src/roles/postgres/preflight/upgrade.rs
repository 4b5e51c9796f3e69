//! Refuses the changes that a revert to the reserve standby would not survive.

use crate::host::facts::Facts;
use crate::inventory::model::Host;
use crate::roles::blueprint::Blueprint;
use crate::roles::descriptor::Findings;
use crate::roles::postgres::files::has_current_passwords;

pub(super) fn check(blueprint: &Blueprint, host: &Host, facts: &Facts, findings: &mut Findings) {
    if !facts.is_leader() || facts.upgrade.as_ref().is_none_or(|it| it.phase.is_over()) {
        return;
    }
    let changes = [
        (blueprint.cluster.has_site(), "a second site"),
        (!has_current_passwords(blueprint, facts), "a change of pgha's passwords"),
    ];
    for (_, change) in changes.into_iter().filter(|(applies, _)| *applies) {
        findings.refuse(
            host,
            format!("{change} is not possible until the major upgrade is finished"),
            "undo that change, and run `pgha-install upgrade INVENTORY --major --finish` first",
        );
    }
}
