//! What a running cluster is called, and where it is: that stays. A run would change it host by host, and hosts that know each other by the
//! old name, or look for each other in the old place, do not find each other any more.

use super::findings::Findings;
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host};
use crate::roles::{Blueprint, had, units};

/// Refuses another name or place for what runs.
pub(super) fn judge(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    for (host, facts) in known {
        let is_another =
            |it: &Manifest| it.installation == blueprint.secrets.installation() && it.cluster != cluster.name.as_str();
        if let Some(manifest) = Manifest::of(facts).filter(is_another) {
            findings.refuse(
                host,
                format!("the host belongs to cluster {}, but the inventory names the cluster {}", manifest.cluster, cluster.name),
                "a cluster cannot be renamed: restore the name. For a new cluster, use other hosts and do not reuse this secrets file",
            );
        } else if host.has(Role::Postgres) && facts.runs(units::AGENT) {
            member(cluster, host, facts, findings);
        }
    }
}

fn member(cluster: &Cluster, host: &Host, facts: &Facts, findings: &mut Findings) {
    let Some(has) = had(facts) else { return };
    if has.name.as_str() != host.name.as_str() {
        findings.refuse(
            host,
            format!("its member is named {}", has.name),
            format!(
                "a member cannot be renamed, because the cluster tracks its data by name: restore the name. To \
                 retire {}, first stop its agent on the host (`systemctl disable --now pgha-agent`)",
                has.name
            ),
        );
        return;
    }
    // A member that does not find the others as it is may be mended by this run.
    if facts.agent.get("readiness") != Some(&200) {
        return;
    }
    let wanted = host.endpoint(cluster.port);
    if has.postgres.port != cluster.port {
        findings.refuse(
            host,
            format!("PostgreSQL listens on port {}, but the inventory specifies {}", has.postgres.port, cluster.port),
            "the port of a running cluster cannot be changed: restore the previous value",
        );
    } else if has.postgres.advertise != wanted {
        findings.refuse(
            host,
            format!("the other members reach it at {}, but the inventory specifies {wanted}", has.postgres.advertise),
            "restore its address, or remove the host (`pgha-install remove`) and add it again with the new address",
        );
    }
}
