//! A server of the ZooKeeper ensemble.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use sha1::{Digest as _, Sha1};

use super::blueprint::HostContext;
use super::encryption::Stage;
use super::installed::{SERVER as UNIT, SERVER_STATE as STATE};
use super::steps::{Phase, StepBuilder};
use crate::credentials::pki::{Authority, Pair, Use};
use crate::credentials::secrets::Secrets;
use crate::engine::legacy::LegacyAccess;
use crate::host::ensemble::{Ensemble, Voters, watcher};
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::{Cluster, Host, ZOOKEEPER_PORT, ZOOKEEPER_TLS_PORT};
use crate::resource::{Directory, File, Mask, SystemUser, Unit};
use crate::roles::templates::RenderError;

/// Its settings.
const CONFIG: &str = "/etc/pgha/zookeeper/zoo.cfg";
/// Its certificate with the key, and who has signed those of agents and servers.
const CERTIFICATE: &str = "/etc/pgha/zookeeper/server.pem";
pub(crate) const AUTHORITY: &str = "/etc/pgha/zookeeper/ca.crt";
/// The servers that it begins with. Later it knows them from the ensemble.
const SERVERS: &str = "/etc/pgha/zookeeper/servers";
/// Puts that together.
const BEGIN: &str = "/usr/local/lib/pgha/zookeeper-config";
/// Repairs its data after a power cut; [`BEGIN`] runs it.
const REPAIR: &str = "/usr/local/lib/pgha/zookeeper-repair";
/// Starts Java.
const JAVA: &str = "/usr/local/lib/pgha/zookeeper-java";
pub(super) const DATA: &str = "/var/lib/pgha-zookeeper";
/// Which of its servers it is.
const ID: &str = "/var/lib/pgha-zookeeper/myid";

#[derive(Serialize)]
struct Values {
    tick: u64,
    session_least: u64,
    session_most: u64,
    /// For clients in clear, as long as there are some.
    client_port: Option<u16>,
    tls_port: u16,
    certificate: &'static str,
    authority: &'static str,
    /// How it speaks with the other servers.
    speech: &'static str,
    /// This host's address is a name.
    named: bool,
    administrator: String,
}

/// Adds it.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) -> Result<(), RenderError> {
    let timing = context.cluster.timing();
    let (least, most) = timing.session_bounds();
    let has_plaintext_port = context.stage() < Stage::Required || context.keeps(LegacyAccess::ZookeeperPlaintext);
    let config = context.blueprint.templates.render(
        "zoo.cfg",
        &Values {
            tick: timing.tick.0,
            session_least: least.0,
            session_most: most.0,
            client_port: has_plaintext_port.then_some(ZOOKEEPER_PORT),
            tls_port: ZOOKEEPER_TLS_PORT,
            certificate: CERTIFICATE,
            authority: AUTHORITY,
            speech: context.stage().speech(),
            named: context.host.cluster_address.parse::<IpAddr>().is_err(),
            administrator: administrator(&context.blueprint.secrets),
        },
    )?;
    let voters = voters(context.cluster, context.all);
    let own = voters.number_at(&context.host.cluster_address).unwrap_or_default();
    steps.first(Mask("zookeeper.service"));
    // The library is all that a server needs; the package `zookeeper` would add a desktop's worth of Java.
    steps.packages(&["libzookeeper-java", "libslf4j-java", "default-jre-headless"]);
    // Images without manual pages lack it, and the Java package cannot be configured then (Debian bug 863199).
    steps.first(Directory::new("/usr/share/man/man1", 0o755, "root", "root"));
    steps.user(SystemUser { name: "zookeeper", home: DATA });
    steps.directory("/etc/pgha/zookeeper", 0o755, "root", "root");
    steps.directory("/usr/local/lib/pgha", 0o755, "root", "root");
    steps.directory(DATA, 0o750, "zookeeper", "zookeeper");
    steps.directory(&format!("{DATA}/conf"), 0o750, "zookeeper", "zookeeper");
    certificates(context, steps);
    let config = File::public(CONFIG, config).hides("DigestAuthenticationProvider.superDigest=");
    steps.file(config.owned(0o640, "root", "zookeeper"));
    steps.file(File::public(SERVERS, first_servers(context, &voters, own)));
    steps.file(File::public(ID, format!("{own}\n")).owned(0o644, "zookeeper", "zookeeper"));
    steps.file(
        File::public(REPAIR, include_str!("../../../../units/lib/zookeeper-repair")).owned(0o755, "root", "root"),
    );
    steps
        .file(File::public(BEGIN, include_str!("../../../../units/lib/zookeeper-config")).owned(0o755, "root", "root"));
    steps.file(File::public(JAVA, include_str!("../../../../units/lib/zookeeper-java")).owned(0o755, "root", "root"));
    steps.file(File::public(
        format!("/etc/systemd/system/{UNIT}"),
        include_str!("../../../../units/systemd/system/pgha-zookeeper.service"),
    ));
    // ZooKeeper 3.8.0 reads its certificates once.
    let unit = Unit::new(UNIT).restart_on([CONFIG, SERVERS, ID, BEGIN, JAVA]).restart_on([CERTIFICATE, AUTHORITY]);
    steps.add(Phase::Ensemble, unit);
    Ok(())
}

fn certificates(context: &HostContext<'_>, steps: &mut StepBuilder) {
    let pki = &context.blueprint.pki;
    let own = pki.of(Use::Server, context.host).map(Pair::joined).unwrap_or_default();
    for (path, text) in [(CERTIFICATE, own), (AUTHORITY, pki.authority(Authority::Ensemble).to_owned())] {
        steps.file(File::public(path, text).unshown().owned(0o640, "root", "zookeeper"));
    }
}

/// How a server knows its administrator (`DigestAuthenticationProvider.generateDigest`).
fn administrator(secrets: &Secrets) -> String {
    let digest = Sha1::digest(format!("super:{}", secrets.get("zookeeper_password")));
    format!("super:{}", STANDARD.encode(digest))
}

/// The servers that a new one begins with. Where there is an ensemble it only watches that, until it is given a vote: servers that know
/// nothing never agree among themselves.
fn first_servers(context: &HostContext<'_>, wanted: &Voters, own: usize) -> String {
    let given = context.facts.files.get(SERVERS).and_then(|file| file.text.clone());
    if let Some(given) = given.filter(|_| knows_ensemble(context.facts)) {
        return given;
    }
    let mut lines = match alive(context.all) {
        Some(ensemble) if ensemble.voters.0.contains_key(&own) => ensemble.voters.lines(),
        Some(ensemble) => {
            let mut lines = ensemble.voters.lines();
            lines.push(watcher(own, &context.host.cluster_address));
            lines
        }
        None => wanted.lines(),
    };
    lines.push(String::new());
    lines.join("\n")
}

fn alive(all: &BTreeMap<String, Facts>) -> Option<&Ensemble> {
    all.values().find_map(|facts| facts.ensemble.as_ref())
}

/// Whether a host's server has ever been part of an ensemble that served: it keeps the list of its servers since.
pub(crate) fn knows_ensemble(facts: &Facts) -> bool {
    let runs_with = facts.files.get(STATE).and_then(|file| file.text.as_ref());
    runs_with.is_some_and(|text| text.contains("/zoo.cfg.dynamic."))
}

/// The servers of the inventory, each with its number. A number is given once: what a server has voted for and stored counts for whoever
/// has it. A server that has lost its data is another one.
pub(crate) fn voters(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Voters {
    let alive = alive(all).map(|ensemble| &ensemble.voters);
    let begun = |facts: &Facts| Some(Voters::read(facts.files.get(SERVERS)?.text.as_ref()?));
    let begun: Vec<Voters> = all.values().filter_map(begun).collect();
    let known = |host: &Host| {
        let facts = all.get(host.name.as_str());
        let own = || facts?.files.get(ID)?.text.as_ref()?.trim().parse::<usize>().ok();
        let listed = || match alive {
            Some(voters) if facts.is_none() => voters.number_at(&host.cluster_address),
            Some(_) => None,
            // A run was broken off before this host had its number.
            None => begun.iter().find_map(|voters| voters.number_at(&host.cluster_address)),
        };
        own().or_else(listed)
    };
    let mut voters = Voters::default();
    let mut new = Vec::new();
    for host in cluster.with(Role::Zookeeper) {
        match known(host).filter(|number| !voters.0.contains_key(number)) {
            Some(number) => voters.insert(number, &host.cluster_address),
            None => new.push(host),
        }
    }
    let mut given: BTreeSet<usize> = begun.iter().chain(alive).flat_map(|voters| voters.0.keys().copied()).collect();
    given.extend(voters.0.keys());
    for host in new {
        let next = given.last().map_or(1, |last| last + 1);
        // ZooKeeper takes none above 255 (its Administrator's Guide, `myid`).
        let number = if next <= 255 { Some(next) } else { (1..=255).find(|number| !given.contains(number)) };
        if let Some(number) = number {
            given.insert(number);
            voters.insert(number, &host.cluster_address);
        }
    }
    voters
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::FileFact;

    fn cluster(names: [&str; 3]) -> Cluster {
        let host = |name: &str| format!("{{ name = \"{name}\", roles = [\"postgres\", \"zookeeper\"] }}");
        let hosts = names.map(host).join(", ");
        let archive = "{ name = \"x\", roles = [\"archive\"] }";
        crate::inventory::parse("t", &format!("hosts = [{hosts}, {archive}]")).unwrap()
    }

    fn numbers(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Vec<usize> {
        let voters = voters(cluster, all);
        cluster.with(Role::Zookeeper).filter_map(|host| voters.number_at(&host.cluster_address)).collect()
    }

    #[test]
    fn a_server_keeps_its_number() {
        let file = |text: &str| FileFact { text: Some(text.to_owned()), ..FileFact::default() };
        let first = voters(&cluster(["a", "b", "c"]), &BTreeMap::new()).lines().join("\n");
        let has = |id: &str| Facts {
            files: [(SERVERS, first.as_str()), (ID, id)].map(|(path, text)| (path.to_owned(), file(text))).into(),
            ..Facts::default()
        };
        let known = |hosts: &[(&str, &str)]| hosts.iter().map(|(name, id)| ((*name).to_owned(), has(id))).collect();
        assert_eq!(numbers(&cluster(["a", "b", "c"]), &BTreeMap::new()), [1, 2, 3]);
        assert_eq!(numbers(&cluster(["c", "d", "b"]), &known(&[("b", "2\n"), ("c", "3\n")])), [3, 4, 2]);
        assert_eq!(
            numbers(&cluster(["c", "b", "a"]), &known(&[("b", "2\n")])),
            [3, 2, 1],
            "the first run was broken off"
        );
    }

    #[test]
    fn a_server_without_its_data_is_a_new_one() {
        let ensemble =
            Ensemble { version: 1, voters: voters(&cluster(["a", "b", "c"]), &BTreeMap::new()), lists_clients: false };
        let serves = Facts { ensemble: Some(ensemble), ..Facts::default() };
        let mut all = BTreeMap::from([("a".to_owned(), serves), ("b".to_owned(), Facts::default())]);
        let id = FileFact { text: Some("1\n".to_owned()), ..FileFact::default() };
        all.get_mut("a").unwrap().files.insert(ID.to_owned(), id);
        assert_eq!(numbers(&cluster(["a", "b", "c"]), &all), [1, 4, 3], "b is empty, c does not answer");
    }
}
