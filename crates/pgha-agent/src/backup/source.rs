//! Chooses the members from which a backup is taken.

use std::sync::Arc;

use pgha_client::{Client, Encryption, tls};

use super::settings::Settings;

#[derive(Debug, Clone, Copy)]
pub(super) struct Source<'a> {
    /// The N of its `pgN` options.
    pub(super) number: usize,
    pub(super) name: &'a str,
}

pub(super) async fn primary(settings: &Settings) -> Option<Source<'_>> {
    first_passing(settings, "/primary").await
}

pub(super) async fn standby(settings: &Settings) -> Option<Source<'_>> {
    first_passing(settings, "/replica?lag=256MB").await
}

/// With the archive host's certificate.
pub(super) fn encryption(settings: &Settings) -> Option<Encryption> {
    let [ca, certificate, key] =
        ["ca.crt", "host.crt", "host.key"].map(|name| settings.config.with_file_name("tls").join(name));
    let config = tls::client(&ca, Some((certificate.as_path(), key.as_path()))).ok();
    config.map(|config| Encryption { config: Arc::new(config), required: true })
}

async fn first_passing<'a>(settings: &'a Settings, health_check: &str) -> Option<Source<'a>> {
    let encryption = encryption(settings);
    for (number, agent) in (1..).zip(&settings.agents) {
        let Ok(client) = Client::new(&agent.address) else { continue };
        let mut status = client.clone().encrypted(encryption.clone()).probe(health_check).await;
        // Agents of an upgraded cluster may have no TLS yet. pgBackRest authenticates the member and verifies its role.
        if status.is_err() {
            status = client.probe(health_check).await;
        }
        if matches!(status, Ok(200)) {
            return Some(Source { number, name: &agent.name });
        }
    }
    None
}

/// A configuration with only these members, renumbered from 1. With all members, pgBackRest would wait for unreachable ones, and
/// take the first standby however far it lags.
pub(super) fn narrow(config: &str, members: &[Source<'_>]) -> String {
    let narrowed = |line: &str| {
        let Some((number, option)) = member_option(line) else { return Some(format!("{line}\n")) };
        let index = members.iter().position(|member| member.number == number)?;
        Some(format!("pg{}-{option}\n", index + 1))
    };
    config.lines().filter_map(narrowed).collect()
}

fn member_option(line: &str) -> Option<(usize, &str)> {
    let (number, option) = line.strip_prefix("pg")?.split_once('-')?;
    Some((number.parse().ok()?, option))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_primary_becomes_pg1_and_other_members_are_dropped() {
        let config = "process-max=2\n[main]\npg1-path=/a\npg2-host=b\npg12-host=c\n";
        let members = [12, 1].map(|number| Source { number, name: "" });
        assert_eq!(narrow(config, &members), "process-max=2\n[main]\npg2-path=/a\npg1-host=c\n");
    }
}
