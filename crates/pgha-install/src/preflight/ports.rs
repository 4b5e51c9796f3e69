//! Checks that no other program listens on the ports that a host's roles declare, and that its firewall can be read.

use pgha_inventory::AdoptionIntent;
use pgha_inventory::model::{Cluster, Host};

use crate::host::facts::Facts;
use crate::roles::descriptor::{Findings, Port};
use crate::roles::registry;

pub(super) fn check(cluster: &Cluster, host: &Host, facts: &Facts, findings: &mut Findings) {
    if facts.firewall.is_unreadable {
        findings.remarks.push(format!(
            "{}: firewalld does not list its rules, so pgha's ports there are neither opened nor closed; run again once \
             `firewall-cmd --list-all-zones` works",
            host.name
        ));
    }
    for Port { number: port, unit, .. } in registry::ports(cluster, host).into_iter().filter(|port| !port.is_legacy) {
        let other = facts.listeners.iter().find(|listener| {
            listener.port == port && !listener.unit.is_empty() && !is_same_service(&listener.unit, unit)
        });
        let without_unit = facts
            .listeners
            .iter()
            .find(|listener| listener.port == port && listener.unit.is_empty() && !facts.runs(unit))
            // systemd holds the socket of an agent that is restarting.
            .filter(|listener| {
                listener.process != "systemd" || facts.units.get(unit).is_none_or(|it| it.load != "loaded")
            });
        if let Some(listener) = other.or(without_unit) {
            let sources = cluster.adoption_in_place().map_or(&[][..], |adoption| &adoption.hosts);
            let is_source =
                sources.iter().any(|it| it.host.name == host.name && (it.port == port || it.unit == listener.unit));
            let remedy = if is_source && cluster.adoption_intent == AdoptionIntent::Keep {
                "leave the source running until `pgha-install adopt INVENTORY --cutover` replaces it"
            } else {
                "stop the other process, or choose another port in the inventory"
            };
            findings.refuse(
                host,
                format!(
                    "port {port} is in use by {} ({})",
                    listener.process,
                    if listener.unit.is_empty() { &listener.address } else { &listener.unit }
                ),
                format!("{unit} needs this port: {remedy}"),
            );
        }
    }
}

/// Instances of one template that differ only in a number may share a port.
fn is_same_service(one: &str, other: &str) -> bool {
    let stem =
        |unit: &str| unit.trim_end_matches(".service").trim_end_matches(|it: char| it.is_ascii_digit()).to_owned();
    one == other || (one.contains('@') && stem(one) == stem(other))
}
