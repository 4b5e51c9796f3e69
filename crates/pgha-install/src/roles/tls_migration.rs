//! Migrates ZooKeeper and the agents of a running cluster from plaintext to TLS, one stage per pass.
//!
//! ```text
//!              between servers              ZooKeeper's clients      agents
//!  Plaintext   plaintext                    plaintext                connect without TLS
//!  Accepted    plaintext, accept TLS        TLS or plaintext         connect without TLS
//!  Used        TLS, accept plaintext        TLS or plaintext         connect with TLS
//!  Required    TLS                          TLS                      connect with TLS; only they may access the znodes
//! ```
//!
//! Hosts in adjacent stages interoperate. ZooKeeper's Administrator's Guide describes the same steps ("Upgrading existing non-TLS
//! cluster with no downtime"). A new cluster starts in the last stage. An upgraded one keeps the plaintext port for other clients
//! until its inventory closes it; see `legacy/`.

use std::collections::BTreeMap;

use super::postgres::installed::{installed_config, runs_with_installed_config};
use super::zookeeper::names::{RUNNING_CONFIG, UNIT};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::Cluster;

/// A stage of the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TlsStage {
    Plaintext,
    Accepted,
    Used,
    Required,
}

impl TlsStage {
    /// The stage that this pass brings all hosts to. An unreachable host may still be in the others' current stage,
    /// so they do not advance without it.
    pub(super) fn next(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Self {
        let (mut known, mut unreachable) = (Vec::new(), false);
        for host in &cluster.hosts {
            let (is_server, is_member) = (host.has(Role::Zookeeper), host.has(Role::Postgres));
            match all.get(host.name.as_str()) {
                // New servers must also interoperate with a server that is being removed.
                Some(facts) => {
                    known.extend(Self::of_server(facts).filter(|_| is_server || facts.runs(UNIT)));
                    known.extend(Self::of_member(facts).filter(|_| is_member));
                }
                None => unreachable |= is_server || is_member,
            }
        }
        let (Some(first), Some(last)) = (known.iter().min(), known.iter().max()) else { return Self::Required };
        // A host that missed a pass, or was restored from an old image, does not set the others back.
        if unreachable { *last } else { first.following().max(*last) }
    }

    /// The settings for connections between ZooKeeper servers.
    pub(super) fn quorum_settings(self) -> &'static str {
        match self {
            Self::Plaintext => "",
            Self::Accepted => "sslQuorum=false\nportUnification=true",
            Self::Used => "sslQuorum=true\nportUnification=true",
            Self::Required => "sslQuorum=true\nportUnification=false",
        }
    }

    fn following(self) -> Self {
        match self {
            Self::Plaintext => Self::Accepted,
            Self::Accepted => Self::Used,
            Self::Used | Self::Required => Self::Required,
        }
    }

    /// The stage of a server's running configuration; `None` if the server is new.
    fn of_server(facts: &Facts) -> Option<Self> {
        let Some(config) = facts.files.get(RUNNING_CONFIG).and_then(|file| file.text.as_ref()) else {
            // A server of format 1 runs without that file, on a host without a manifest.
            return (facts.runs(UNIT) && Manifest::of(facts).is_none()).then_some(Self::Plaintext);
        };
        // ZooKeeper may rewrite the file, with the settings in another order.
        let is =
            |stage: &Self| stage.quorum_settings().lines().all(|setting| config.lines().any(|line| line == setting));
        let stage = [Self::Accepted, Self::Used, Self::Required].into_iter().find(is).unwrap_or(Self::Plaintext);
        // A client port in the dynamic configuration prevents the servers from closing that port.
        let listed = facts.ensemble.as_ref().is_some_and(|ensemble| ensemble.lists_clients);
        Some(if listed { stage.min(Self::Accepted) } else { stage })
    }

    /// The stage of an agent's running configuration; `None` if the member is new.
    fn of_member(facts: &Facts) -> Option<Self> {
        let config = installed_config(facts)?;
        Some(match config.tls {
            // Members follow the servers, so they never hold the migration back.
            None => Self::Accepted,
            // A run was interrupted before it restarted the agent.
            Some(tls) if !runs_with_installed_config(facts) => {
                if tls.required {
                    Self::Used
                } else {
                    Self::Accepted
                }
            }
            Some(tls) if tls.required => Self::Required,
            Some(_) => Self::Used,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::{FileFact, UnitFact};

    #[test]
    fn no_host_is_more_than_one_stage_ahead() {
        let text = "hosts = [{ name = \"a\", roles = [\"zookeeper\"] }, { name = \"b\", roles = [\"zookeeper\"] }, \
                    { name = \"c\", roles = [\"zookeeper\"] }, { name = \"d\", roles = [\"postgres\"] }, \
                    { name = \"e\", roles = [\"archive\"] }]";
        let cluster = crate::inventory::parse("t", text).unwrap();
        let server = |stage: Option<TlsStage>| {
            let text =
                stage.map(|stage| stage.quorum_settings().lines().rev().collect::<Vec<_>>().join("\ntickTime=500\n"));
            let file = |text| (RUNNING_CONFIG.to_owned(), FileFact { text: Some(text), ..FileFact::default() });
            Facts { files: text.map(file).into_iter().collect(), ..Facts::default() }
        };
        let next = |stages: &[(&str, Option<TlsStage>)]| {
            let mut all: BTreeMap<_, _> =
                stages.iter().map(|(name, stage)| ((*name).to_owned(), server(*stage))).collect();
            all.insert("d".to_owned(), Facts::default());
            TlsStage::next(&cluster, &all)
        };
        let [plain, offered, spoken, required] =
            [TlsStage::Plaintext, TlsStage::Accepted, TlsStage::Used, TlsStage::Required].map(Some);
        assert_eq!(next(&[("a", None), ("b", None), ("c", None)]), TlsStage::Required);
        assert_eq!(next(&[("a", plain), ("b", plain), ("c", plain)]), TlsStage::Accepted);
        assert_eq!(next(&[("a", offered), ("b", plain), ("c", plain)]), TlsStage::Accepted, "a run was interrupted");
        assert_eq!(next(&[("a", offered), ("b", offered), ("c", None)]), TlsStage::Used, "c is new");
        assert_eq!(next(&[("a", required), ("b", plain), ("c", required)]), TlsStage::Required, "b was away");
        assert_eq!(next(&[("a", offered), ("b", offered)]), TlsStage::Accepted, "c does not answer");
        assert_eq!(next(&[("a", spoken), ("b", spoken), ("c", spoken)]), TlsStage::Required);
        assert_eq!(next(&[("a", required), ("b", required)]), TlsStage::Required);

        let running = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
        let format_1 = Facts { units: [(UNIT.to_owned(), running)].into(), ..Facts::default() };
        let all = ["a", "b", "c", "d"].map(|name| (name.to_owned(), format_1.clone())).into();
        assert_eq!(TlsStage::next(&cluster, &all), TlsStage::Accepted);
    }
}
