//! Chooses the version of PostgreSQL for a new inventory from what its members offer.

use std::time::Duration;

use futures_util::future::join_all;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::model::{Cluster, Host};
use pgha_inventory::platform::releases::tested_version;
use pgha_ssh::Trust;
use pgha_ssh::known_hosts::KnownHosts;

use super::text::SHIPPED_VERSIONS;
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::host::facts::{self, Facts, Probes};
use crate::host::login::log_in;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The versions that a host offers, or why it could not be asked.
type Offer = Result<Vec<PgVersion>, String>;

/// The version, and a note that says why. A host that cannot be asked is no error: it may not exist yet.
pub(super) async fn detect(context: &Context, cluster: &Cluster) -> Result<(PgVersion, String), CommandError> {
    let (trust, keyring) = (&context.trust(cluster)?, context.keyring()?);
    let offers = cluster.members().map(|host| async move {
        let ask = async {
            if !may_log_in(host, trust) {
                return Err("its host key is unknown, which --accept-host-key would accept".to_owned());
            }
            let session = log_in(host, trust, keyring).await.map_err(|error| error.to_string())?;
            let facts = facts::gather(&session, &probes(host)).await;
            session.close().await;
            facts.map(|facts| offered(host, &facts)).map_err(|error| error.to_string())
        };
        let offer = keyring.timeout(TIMEOUT, Box::pin(ask)).await;
        (host.name.as_str(), offer.unwrap_or_else(|| Err(format!("no answer within {} s", TIMEOUT.as_secs()))))
    });
    Ok(choose(&join_all(offers).await))
}

/// A host whose key would be refused is not contacted, so a placeholder causes neither a delay nor a connection.
fn may_log_in(host: &Host, trust: &Trust) -> bool {
    trust.accept_unknown || has_known_key(host, trust)
}

pub(super) fn has_known_key(host: &Host, trust: &Trust) -> bool {
    let (address, port) = (host.address.to_string(), host.ssh.port);
    let names = [address.as_str(), host.name.as_str()];
    let is_known = |known: KnownHosts| !known.algorithms(&names, port).is_empty() || known.has_authority(&names, port);
    KnownHosts::load(&trust.file).is_ok_and(is_known)
}

fn initdb(host: &Host, version: PgVersion) -> String {
    format!("{}/initdb", host.platform().bin_dir(version))
}

fn probes(host: &Host) -> Probes {
    Probes {
        platform: host.platform().clone(),
        files: PgVersion::ALL.map(|version| initdb(host, version)).into(),
        packages: PgVersion::ALL.map(PgVersion::server_package).into(),
        ..Probes::default()
    }
}

/// What is installed or can be. A fresh image has no package lists, so the version of its release counts too.
fn offered(host: &Host, facts: &Facts) -> Vec<PgVersion> {
    let is_offered = |version: &PgVersion| {
        facts.files.contains_key(&initdb(host, *version))
            || facts.candidates.contains_key(&version.server_package())
            || tested_version(&facts.os, &facts.os_version) == Some(*version)
    };
    PgVersion::ALL.into_iter().filter(is_offered).collect()
}

/// The default, unless the hosts that have answered lack it and all have another version: then the newest of those.
fn choose(offers: &[(&str, Offer)]) -> (PgVersion, String) {
    let answers: Vec<(&str, &Vec<PgVersion>)> =
        offers.iter().filter_map(|(host, offer)| Some((*host, offer.as_ref().ok()?))).collect();
    let asked = answers.iter().map(|(host, _)| *host).collect::<Vec<_>>().join(", ");
    let is_common = |version: &PgVersion| !answers.is_empty() && answers.iter().all(|(_, it)| it.contains(version));
    if let Some(version) = [PgVersion::DEFAULT].into_iter().chain(PgVersion::ALL.into_iter().rev()).find(is_common) {
        return (
            version,
            format!("chose PostgreSQL {version}, which is available on {asked}; --postgres names another"),
        );
    }
    let why = match offers.first() {
        Some((host, Err(why))) if answers.is_empty() => format!("cannot ask {host} for its version: {why}"),
        _ => format!("found no version that is available on all of {asked}"),
    };
    let version = PgVersion::DEFAULT;
    (
        version,
        format!(
            "chose the default, PostgreSQL {version}: {why}\n  {SHIPPED_VERSIONS}; set `postgres` in the file (--postgres)"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_stays_unless_all_hosts_that_answer_have_only_other_versions() {
        let (v15, v16, v17) = (PgVersion::V15, PgVersion::V16, PgVersion::V17);
        let down = || Err("down".to_owned());
        for (a, b, expected, why) in [
            (Ok(vec![v15, v17]), Ok(vec![v15, v17]), v15, "available on a, b"),
            (Ok(vec![v15, v16, v17]), Ok(vec![v16, v17]), v17, "available on a, b"),
            (down(), Ok(vec![v17]), v17, "available on b;"),
            (Ok(vec![v15]), Ok(vec![v17]), v15, "found no version"),
            (down(), Ok(Vec::new()), v15, "found no version"),
            (down(), down(), v15, "cannot ask a for its version: down"),
        ] {
            let (version, note) = choose(&[("a", a), ("b", b)]);
            assert!(version == expected && note.contains(why), "{note}");
        }
    }
}
