//! The access that an inventory gives on each port, read from the lines and maps that the roles install.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use pgha_behavior::logins::{Balancer, Catalog, Maps, Pooler, Rule, Server, expand};
use pgha_core::config::{EXPORTER_USER, REWIND_USER};
use pgha_core::postgres::hba::fields;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::model::{Cluster, Host, POOLER_ROLE};
use pgha_inventory::network::Network;
use pgha_inventory::{Role, Tls};

use super::addresses::Addresses;
use super::postgres::hba;
use super::postgres::installed::installed_config;
use super::{haproxy, pgbouncer};
use crate::credentials::secrets::Secrets;
use crate::host::access::{Access, maps};
use crate::host::facts::{Device, Facts, FileFact};

pub(crate) use super::postgres::names::CONFIG as AGENT_CONFIG;

/// The lines that the inventory gives to the agents.
pub(crate) fn wanted_lines(cluster: &Cluster, secrets: &Secrets) -> Vec<String> {
    hba::lines(cluster, secrets)
}

/// Those that an agent has got with this text of [`AGENT_CONFIG`].
pub(crate) fn installed_lines(text: String) -> Option<Vec<String>> {
    let files = [(AGENT_CONFIG.to_owned(), FileFact { text: Some(text), ..FileFact::default() })].into();
    Some(installed_config(&Facts { files, ..Facts::default() })?.postgres.hba)
}

/// The rules of a member whose agent has these `lines`, and that has the included files of `old`.
pub(crate) fn rules(lines: &[String], version: PgVersion, old: &Access) -> Vec<Rule> {
    let own = lines.first().is_none_or(|it| it != hba::TRUSTED_SUPERUSER).then(|| hba::LOCAL_SUPERUSER.to_owned());
    Rule::parse_all(own.into_iter().chain(expand(lines, &old.rules)), version)
}

/// A member whose agent has these `lines`. From `old` it has the files that the inventory does not manage.
pub(crate) fn member(cluster: &Cluster, lines: &[String], old: &Access, interfaces: &[IpNet]) -> Server {
    let tokens = |line: &String| fields(line).into_iter().flatten().map(|it| it.text).collect::<Vec<_>>();
    let ident = cluster.authentication.ident.iter().map(tokens).filter(|it| !it.is_empty());
    // An include directive has two fields.
    let ident: Option<Vec<[String; 3]>> = ident.map(|it| it.try_into().ok()).collect();
    let maps = maps(ident.filter(|it| !it.is_empty()).unwrap_or_else(|| old.maps.clone()));
    let turns_on = |(name, value): (&String, &String)| {
        name.eq_ignore_ascii_case("ssl") && ["on", "true", "yes", "1"].iter().any(|it| value.eq_ignore_ascii_case(it))
    };
    let ssl = cluster.tls != Tls::Off || cluster.parameters.iter().any(turns_on);
    let has_ipv6 = cluster.families.has_ipv6() && interfaces.iter().any(|it| it.addr().is_ipv6());
    Server::new(rules(lines, cluster.version, old), &maps, ssl, if has_ipv6 { "*" } else { "0.0.0.0" }, interfaces)
}

/// The balancers of this site. `interfaces` has those of the members, by host name.
pub(crate) fn balancers(cluster: &Cluster, interfaces: &BTreeMap<String, Vec<IpNet>>) -> Vec<Balancer> {
    let facts = |addresses: &Vec<IpNet>| Facts {
        devices: addresses.iter().map(|address| Device { name: String::new(), address: *address }).collect(),
        ..Facts::default()
    };
    let all: BTreeMap<String, Facts> = interfaces.iter().map(|(name, it)| (name.clone(), facts(it))).collect();
    let addresses = Addresses { cluster, all: &all };
    let balancer = |host: &Host| {
        let accepted = haproxy::clients::wanted(addresses, host).into_iter();
        let pooler = cluster.pooler.as_ref().map(|_| {
            // PgBouncer has no regular expressions, and its file no rule that would look like one.
            let rules = Rule::parse_all(pgbouncer::hba::text(addresses, host, POOLER_ROLE).lines(), cluster.version);
            Pooler {
                server: Server::new(rules, &Maps::new(), true, "*", &[]),
                requires_tls: cluster.tls == Tls::Require,
            }
        });
        Some(Balancer {
            address: addresses.of(host).into_iter().find_map(cidr)?.addr(),
            accepted: accepted.filter_map(|(network, verdict)| Some((cidr(network)?, verdict))).collect(),
            pooler,
        })
    };
    cluster.with(Role::Haproxy).filter_map(balancer).collect()
}

fn cidr(network: Network) -> Option<IpNet> {
    match network {
        Network::Cidr(network) => Some(network),
        Network::All => None,
    }
}

/// The addresses of the hosts of both sites.
pub(crate) fn own_addresses(cluster: &Cluster) -> Vec<IpAddr> {
    cluster.sites().flat_map(|site| &site.hosts).filter_map(|host| host.cluster_address.ip()).collect()
}

/// Removes the roles that pgha manages, and admits by its own lines.
pub(crate) fn remove_own_roles(catalog: &mut Catalog, secrets: &Secrets) {
    let own = [secrets.replication_user(), REWIND_USER, EXPORTER_USER];
    catalog.roles.retain(|role| !own.contains(&role.name.as_str()) && !role.groups.contains(POOLER_ROLE));
}
