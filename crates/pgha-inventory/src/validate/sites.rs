//! Compares the inventories of two sites, either of which may have the primary.

use std::collections::BTreeSet;

use pgha_core::config::VerifyClient;

use crate::model::Cluster;
use crate::role::Role;
use crate::schema::Tls;

/// What keeps the two from being paired, each with its remedy.
pub(crate) fn conflicts(own: &Cluster, other: &Cluster) -> Vec<(String, &'static str)> {
    if own.name == other.name {
        return vec![(format!("both sites are named {}", own.name), "give the new site another `name` in [cluster]")];
    }
    let mut found = Vec::new();
    let differ =
        |one: &[String], two: &[String]| one.iter().collect::<BTreeSet<_>>() != two.iter().collect::<BTreeSet<_>>();
    for (key, differs) in [
        ("cluster.postgres", own.version != other.version),
        ("postgres.tls", (own.tls == Tls::Off) != (other.tls == Tls::Off)),
        ("postgres.keep_superuser_password", own.keeps_superuser_password() != other.keeps_superuser_password()),
        ("postgres.md5_passwords", own.logins.md5_passwords != other.logins.md5_passwords),
        // Each site's HAProxy relies on the rules that the other's members give it.
        ("postgres.hba_only", own.logins.hba_only != other.logins.hba_only),
        ("postgres.hba", own.logins.hba_only && other.logins.hba_only && own.hba != other.hba),
        ("postgres.proxied_clients", own.logins.proxied_clients != other.logins.proxied_clients),
        ("postgres.packages", differ(&own.packages, &other.packages)),
        ("postgres.tablespaces", differ(&own.tablespaces, &other.tablespaces)),
        ("postgres.locales", differ(&own.locales, &other.locales)),
    ] {
        if differs {
            found.push((format!("{key} differs between the sites"), "set the same value in both inventories"));
        }
    }
    if own.families.internal() != other.families.internal() {
        let help = "the sites admit each other by address: use one family for `cluster_address` at both";
        found.push(("only one site has IPv6 cluster addresses".to_owned(), help));
    }
    if own.pooler.is_some() != other.pooler.is_some() {
        found.push(("only one site has [pooler]".to_owned(), "add the section to both inventories, or to neither"));
    }
    if let Some((s3, _)) = own.s3().zip(other.s3()).filter(|(one, two)| one.location() == two.location()) {
        found.push((
            format!("both sites use the repository {}", s3.location()),
            "give the new site another archive.s3.path",
        ));
    }
    if own.backups().is_none() && own.archive == other.archive {
        found.push(("both sites archive to the same directory".to_owned(), "give the new site another archive.path"));
    }
    if own.virtual_ip.as_ref().zip(other.virtual_ip.as_ref()).is_some_and(|(one, two)| one.address == two.address) {
        found.push(("both sites have the same virtual IP".to_owned(), "give the new site another haproxy.virtual_ip"));
    }
    for host in &own.hosts {
        if other.hosts.iter().any(|it| it.name.as_str().eq_ignore_ascii_case(host.name.as_str())) {
            found.push((format!("both sites have a host named {}", host.name), "rename the new host"));
        } else if other.hosts.iter().any(|it| it.cluster_address == host.cluster_address) {
            found.push((
                format!("both sites have a host at {}", host.cluster_address),
                "a host belongs to one site only",
            ));
        }
    }
    for site in [own, other] {
        if site.adopt.is_some() {
            found
                .push((format!("{} has an unfinished adoption", site.name), "run `pgha-install adopt --finish` first"));
        } else if site.external_source().is_some() {
            let help = "promote that cluster and remove its [standby_cluster] before you add a second site";
            found.push((format!("{} has a source that pgha does not manage", site.name), help));
        }
        if site.rest.verify_client == VerifyClient::None {
            let help = "the sites authenticate each other by certificate: set \"optional\" or \"required\"";
            found.push((format!("{} has rest.verify_client = \"none\"", site.name), help));
        }
        let mut peers = site.with(Role::Postgres).chain(site.with(Role::Haproxy));
        if let Some(host) = peers.find(|host| host.cluster_address.ip().is_none()) {
            let help = "the sites admit each other by address: set `cluster_address` for all members and balancers";
            found.push((format!("{} of {} has no IP address", host.name, site.name), help));
        }
    }
    found
}
