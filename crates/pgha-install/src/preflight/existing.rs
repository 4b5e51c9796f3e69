//! What a cluster that exists already asks of a run: its passwords, its authority, its ensemble's quorum.

use std::collections::BTreeMap;

use super::findings::Findings;
use crate::credentials::pki::Authority;
use crate::host::facts::Facts;
use crate::host::manifest::{self, Manifest};
use crate::inventory::Role;
use crate::inventory::model::{Archive, Cluster, Host};
use crate::roles::{Blueprint, knows_ensemble, passphrase, paths, units};

/// Refuses what would harm it.
pub(super) fn judge(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    keepsakes(blueprint, known, findings);
    if findings.refusals.is_empty() {
        owners(blueprint, known, findings);
    }
    ensemble(&blueprint.cluster, known, findings);
    repository(blueprint, known, findings);
    restored(&blueprint.cluster, known, findings);
}

/// Tells where the data of a cluster comes from whose database hosts are all new.
fn restored(cluster: &Cluster, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let Archive::Pgbackrest { host: home, .. } = &cluster.archive else { return };
    let has = |facts: &Facts, path: &str| facts.files.contains_key(path);
    let mut members = known.iter().filter(|(host, _)| host.has(Role::Postgres));
    let newest = paths::newest_backup(cluster.name.as_str());
    let has_backups = known.iter().any(|(host, facts)| host.name.as_str() == home && has(facts, &newest));
    if !has_backups || members.any(|(_, facts)| has(facts, paths::SECRETS)) {
        return;
    }
    findings.remarks.push(format!(
        "all database hosts are new, and {home} has backups of this cluster: it will be restored from the latest \
         backup and all WAL archived since"
    ));
    if known.iter().any(|(_, facts)| facts.ensemble.is_some()) {
        findings.remarks.push(format!(
            "ZooKeeper still holds this cluster's state, so the new members wait for a member with its data \
             (`waiting_for_cluster`). If none exists: stop pgha-agent on all members, run `sudo pgha-agent forget \
             {}` on one, and start the agents again",
            cluster.name
        ));
    }
}

/// Tells of members whose hosts somebody has taken out of the inventory: they go on, and nobody looks after them. Without the one that leads
/// there is no run.
pub(super) fn forgotten(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    let known =
        |name: &str| cluster.hosts.iter().chain(&blueprint.leaving.hosts).any(|host| host.name.as_str() == name);
    let told = cluster.hosts.iter().filter_map(|host| Some((host, all.get(host.name.as_str())?)));
    let Some((host, facts)) = told.into_iter().find(|(_, facts)| !facts.members.is_empty()) else { return };
    for (name, address) in facts.members.iter().filter(|(name, _)| !known(name)) {
        let what = format!("{name} ({address}) is a member of the cluster but is not in the inventory");
        let help = format!("add it to the inventory again, then run `pgha-install remove {name}` to remove it cleanly");
        if facts.leader.as_ref() == Some(name) {
            findings.refuse(host, format!("{what}; it is the leader"), help);
        } else {
            findings.remarks.push(format!("{what}: {help}"));
        }
    }
}

/// Refuses to let hosts go that the cluster cannot do without, or that are not its own.
pub(super) fn leaving(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    let facts = |host: &Host| all.get(host.name.as_str());
    let others = cluster.with(Role::Postgres).any(|host| facts(host).is_some_and(Facts::is_in_use));
    let known = blueprint.leaving.hosts.iter().filter_map(|host| Some((host, facts(host)?)));
    for (host, facts) in known {
        let theirs = |it: &Manifest| it.installation != blueprint.secrets.installation();
        let foreign = Manifest::all_of(facts).into_iter().find(theirs);
        if let Some(manifest) = foreign {
            another(host, &manifest, findings);
        }
        if facts.is_primary() && !others && !cluster.hosts.is_empty() {
            findings.refuse(
                host,
                "it is the primary, and no other member could take over",
                "add a host with the role `postgres` to the inventory first, and run `pgha-install`",
            );
        }
    }
}

fn another(host: &Host, manifest: &Manifest, findings: &mut Findings) {
    findings.refuse(
        host,
        format!("the host is managed by another inventory with different passwords (cluster {})", manifest.cluster),
        format!("use that inventory; if it is permanently lost, remove {} on the host", manifest::PATH),
    );
}

/// pgBackRest encrypts a repository as a whole, or not at all.
fn repository(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    let Archive::Pgbackrest { host: home, encrypt, .. } = &cluster.archive else { return };
    for (host, facts) in known.iter().filter(|(host, _)| host.name.as_str() == home) {
        let Some(known) = passphrase(cluster, facts) else { continue };
        let is = !known.is_empty();
        if *encrypt && is && known != blueprint.secrets.of_archive() {
            findings.refuse(
                host,
                "the repository's passphrase differs from the one in the secrets file: the backups would become unreadable",
                format!(
                    "get {} from the operator who last ran the installer; the passphrase is also in /etc/pgbackrest/pgbackrest.conf on this host",
                    blueprint.secrets.path().display()
                ),
            );
            continue;
        }
        if is == *encrypt {
            continue;
        }
        let (is, wanted) = if is { ("encrypted", "an unencrypted one") } else { ("not encrypted", "an encrypted one") };
        findings.refuse(
            host,
            format!("the repository in /var/lib/pgbackrest is {is}, but archive.encrypt requires {wanted}: it cannot be converted"),
            "leave archive.encrypt unchanged, or move /var/lib/pgbackrest/archive and /var/lib/pgbackrest/backup \
             elsewhere and run again: a new repository starts with a full backup",
        );
    }
}

/// A run without the files that the first one has left beside the inventory would give all hosts others.
fn keepsakes(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    let (secrets, pki) = (&blueprint.secrets, &blueprint.pki);
    let authority = |authority| (pki.has_made_up(authority), pki.file(authority));
    let ((cluster, cluster_file), (ensemble, ensemble_file)) =
        (authority(Authority::Cluster), authority(Authority::Ensemble));
    let what = "a CA";
    for (is_new, path, on_host, what) in [
        (secrets.is_new(), secrets.path().to_owned(), paths::SECRETS, "passwords"),
        (cluster, cluster_file.clone(), paths::AUTHORITY, what),
        (cluster, cluster_file, paths::ARCHIVE_AUTHORITY, what),
        (ensemble, ensemble_file, paths::ENSEMBLE_AUTHORITY, what),
    ] {
        // What an earlier pass of this run has made up is kept by now.
        let is_new = is_new && !path.exists();
        let installed = known.iter().find(|(_, facts)| is_new && facts.files.contains_key(on_host));
        if let Some((host, _)) = installed {
            let file = path.display();
            findings.refuse(
                host,
                format!("the host belongs to a cluster that already has {what} ({on_host}), but {file} is missing"),
                format!(
                    "get {file} from the operator who installed the cluster; to start over, remove {on_host} from its hosts"
                ),
            );
        }
    }
}

/// A host belongs to one installation, and what runs there for a cluster does not end because a line of an inventory is gone.
fn owners(blueprint: &Blueprint, known: &[(&Host, &Facts)], findings: &mut Findings) {
    for (host, facts) in known {
        let Some(manifest) = Manifest::of(facts) else { continue };
        if manifest.installation != blueprint.secrets.installation() {
            another(host, &manifest, findings);
        }
        let unit = units::AGENT;
        if facts.runs(unit) && !host.has(Role::Postgres) && manifest.has_unit(unit) {
            findings.refuse(
                host,
                "the host runs a cluster member, but does not have the role `postgres` in the inventory",
                "restore the role; `pgha-install remove` removes an entire host from the cluster",
            );
        }
    }
}

/// New servers know nothing. Where those that know something have no quorum, the new ones would make an ensemble of their own, without
/// the cluster's past. A host whose server was moved elsewhere keeps its data, and is none of those.
fn ensemble(cluster: &Cluster, known: &[(&Host, &Facts)], findings: &mut Findings) {
    if known.iter().any(|(_, facts)| facts.ensemble.is_some()) {
        return;
    }
    let has_server = |host: &Host, facts: &Facts| {
        let manifests = Manifest::all_of(facts);
        host.has(Role::Zookeeper) || manifests.is_empty() || manifests.iter().any(|it| it.has_unit(units::ZOOKEEPER))
    };
    let (old, new): (Vec<_>, Vec<_>) =
        known.iter().partition(|(host, facts)| knows_ensemble(facts) && has_server(host, facts));
    let new = new.iter().find(|(host, _)| cluster.with(Role::Zookeeper).any(|server| server.name == host.name));
    if let (Some((old, _)), Some((host, _))) = (old.first(), new) {
        findings.refuse(
            host,
            format!("cannot add its ZooKeeper server: the existing servers ({}, ...) have no quorum", old.name),
            "start them first with `systemctl start pgha-zookeeper` on their hosts; a new cluster needs clean hosts",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::ensemble::Ensemble;
    use crate::host::facts::FileFact;

    #[test]
    fn new_servers_do_not_begin_without_the_old_ones() {
        let hosts = "{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }, \
                     { name = \"b\", roles = [\"zookeeper\"] }, { name = \"c\", roles = [\"zookeeper\"] }, \
                     { name = \"d\", roles = [\"haproxy\"] }";
        let cluster = crate::inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let mut old = Facts::default();
        let text = Some("dynamicConfigFile=/var/lib/pgha-zookeeper/conf/zoo.cfg.dynamic.100000000\n".to_owned());
        old.files.insert(paths::SERVER_STATE.to_owned(), FileFact { text, ..FileFact::default() });
        let refuses = |facts: [&Facts; 4]| {
            let known: Vec<(&Host, &Facts)> = cluster.hosts.iter().zip(facts).collect();
            let mut findings = Findings::default();
            ensemble(&cluster, &known, &mut findings);
            !findings.refusals.is_empty()
        };
        let new = Facts::default();
        assert!(!refuses([&new; 4]), "a first run");
        assert!(!refuses([&old, &old, &old, &new]), "all were off");
        assert!(refuses([&old, &new, &new, &new]));
        let manifest = |resources: &str| {
            let text = format!(r#"{{ "installation": "i", "cluster": "t", "resources": {{ {resources} }} }}"#);
            let mut facts = old.clone();
            facts.files.insert(manifest::PATH.to_owned(), FileFact { text: Some(text), ..FileFact::default() });
            facts
        };
        assert!(refuses([&new, &new, &new, &manifest(r#""unit pgha-zookeeper.service": """#)]));
        assert!(!refuses([&new, &new, &new, &manifest("")]), "the server was moved to other hosts, which are lost");
        assert!(refuses([&manifest(""), &new, &new, &new]), "it would find its old data");
        let serving =
            Facts { ensemble: Ensemble::read("server.1=a:2888:3888:participant\nversion=1\n"), ..old.clone() };
        assert!(!refuses([&serving, &new, &new, &new]));
    }

    #[test]
    fn a_cluster_without_data_is_said_to_come_back_from_its_backups() {
        let hosts = "{ name = \"a\", roles = [\"postgres\", \"zookeeper\"] }, { name = \"b\", roles = [\"archive\"] }";
        let cluster = crate::inventory::parse("t", &format!("hosts = [{hosts}]")).unwrap();
        let having = |path: &str| {
            let files = [(path.to_owned(), FileFact::default())].into();
            Facts { files, ..Facts::default() }
        };
        let (new, backups) = (Facts::default(), having(&paths::newest_backup(cluster.name.as_str())));
        let told = |facts: [&Facts; 2]| {
            let known: Vec<(&Host, &Facts)> = cluster.hosts.iter().zip(facts).collect();
            let mut findings = Findings::default();
            restored(&cluster, &known, &mut findings);
            findings.remarks.len()
        };
        assert_eq!(told([&new, &backups]), 1);
        let ensemble = Ensemble::read("server.1=a:2888:3888:participant\nversion=1\n");
        assert_eq!(told([&new, &Facts { ensemble, ..backups.clone() }]), 2, "ZooKeeper was elsewhere");
        assert_eq!(told([&new, &new]), 0, "a first run");
        assert_eq!(told([&having(paths::SECRETS), &backups]), 0);
    }
}
