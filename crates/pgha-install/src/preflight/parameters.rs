//! Parameters of the inventory that a host's Postgres does not know. Minor releases add parameters, so the built-in table cannot decide.

use pgha_core::postgres::parameters::Catalog;

use super::findings::Findings;
use crate::host::facts::Facts;
use crate::inventory::model::Host;

/// A parameter of a newer minor release is only a remark: a refusal would also block the upgrade to that release.
pub(super) fn judge(host: &Host, facts: &Facts, findings: &mut Findings) {
    for name in &facts.unknown_parameters {
        let what = format!("its PostgreSQL has no parameter {name}, which postgres.parameters sets");
        if Catalog::built_in().lacks(name) {
            findings.refuse(host, what, "correct or remove it in the inventory, or upgrade PostgreSQL first");
        } else {
            findings.remarks.push(format!("{}: {what}; the agent omits it until PostgreSQL is upgraded", host.name));
        }
    }
}
