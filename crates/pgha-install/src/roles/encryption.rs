//! The way of a running cluster from connections in clear to certificates, one stage with each pass of a run.
//!
//! ```text
//!              servers among themselves     clients of servers            agents
//!  Plain       in clear                     in clear, from anywhere       connect in clear
//!  Offered     in clear, answer TLS         TLS, or in clear              connect in clear
//!  Spoken      TLS, answer in clear too     TLS, or in clear              connect by TLS
//!  Required    TLS                          TLS                           connect by TLS; znodes are theirs alone
//! ```
//!
//! Hosts of one stage work with hosts of the next. `ZooKeeper`'s own way is the same (Administrator's Guide, "Upgrading existing non-TLS
//! cluster with no downtime"). A new cluster begins at its end. An upgraded one keeps the plaintext port for other clients until its
//! inventory closes it ([`crate::engine::legacy`]).

use std::collections::BTreeMap;

use super::installed::{SERVER, SERVER_STATE, had, runs_with_configuration};
use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::inventory::Role;
use crate::inventory::model::Cluster;

/// How far a host is, or is to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Plain,
    Offered,
    Spoken,
    Required,
}

impl Stage {
    /// The stage that this pass brings all hosts to. A host that does not answer may still be where the others were: nobody leaves it
    /// behind by more than that.
    pub(super) fn next(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Self {
        let (mut known, mut silent) = (Vec::new(), false);
        for host in &cluster.hosts {
            let (serves, leads) = (host.has(Role::Zookeeper), host.has(Role::Postgres));
            match all.get(host.name.as_str()) {
                // A server whose host is to have none any more is still one that the new ones must get along with.
                Some(facts) => {
                    known.extend(Self::of_server(facts).filter(|_| serves || facts.runs(SERVER)));
                    known.extend(Self::of_member(facts).filter(|_| leads));
                }
                None => silent |= serves || leads,
            }
        }
        let (Some(first), Some(last)) = (known.iter().min(), known.iter().max()) else { return Self::Required };
        // A host that was away, or comes back from an old copy, takes nobody back.
        if silent { *last } else { first.following().max(*last) }
    }

    /// The settings by which servers speak with each other.
    pub(super) fn speech(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Offered => "sslQuorum=false\nportUnification=true",
            Self::Spoken => "sslQuorum=true\nportUnification=true",
            Self::Required => "sslQuorum=true\nportUnification=false",
        }
    }

    fn following(self) -> Self {
        match self {
            Self::Plain => Self::Offered,
            Self::Offered => Self::Spoken,
            Self::Spoken | Self::Required => Self::Required,
        }
    }

    /// Where a server is by what it runs with; `None` where it is new.
    fn of_server(facts: &Facts) -> Option<Self> {
        let Some(config) = facts.files.get(SERVER_STATE).and_then(|file| file.text.as_ref()) else {
            // A server of format 1 runs without that file, on a host without a manifest.
            return (facts.runs(SERVER) && Manifest::of(facts).is_none()).then_some(Self::Plain);
        };
        // ZooKeeper may write the file anew, with the settings in another order.
        let is = |stage: &Self| stage.speech().lines().all(|setting| config.lines().any(|line| line == setting));
        let stage = [Self::Offered, Self::Spoken, Self::Required].into_iter().find(is).unwrap_or(Self::Plain);
        // A list that says where servers take clients keeps them from closing that.
        let listed = facts.ensemble.as_ref().is_some_and(|ensemble| ensemble.lists_clients);
        Some(if listed { stage.min(Self::Offered) } else { stage })
    }

    /// Where a member is by what it runs with; `None` where it is new.
    fn of_member(facts: &Facts) -> Option<Self> {
        let config = had(facts)?;
        Some(match config.tls {
            // A member speaks as the servers do: it is never the one that is behind.
            None => Self::Offered,
            // A run was broken off before the agent was started with that.
            Some(tls) if !runs_with_configuration(facts) => {
                if tls.required {
                    Self::Spoken
                } else {
                    Self::Offered
                }
            }
            Some(tls) if tls.required => Self::Required,
            Some(_) => Self::Spoken,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::{FileFact, UnitFact};

    #[test]
    fn nobody_is_more_than_one_stage_ahead() {
        let text = "hosts = [{ name = \"a\", roles = [\"zookeeper\"] }, { name = \"b\", roles = [\"zookeeper\"] }, \
                    { name = \"c\", roles = [\"zookeeper\"] }, { name = \"d\", roles = [\"postgres\"] }, \
                    { name = \"e\", roles = [\"archive\"] }]";
        let cluster = crate::inventory::parse("t", text).unwrap();
        let server = |stage: Option<Stage>| {
            let text = stage.map(|stage| stage.speech().lines().rev().collect::<Vec<_>>().join("\ntickTime=500\n"));
            let file = |text| (SERVER_STATE.to_owned(), FileFact { text: Some(text), ..FileFact::default() });
            Facts { files: text.map(file).into_iter().collect(), ..Facts::default() }
        };
        let next = |stages: &[(&str, Option<Stage>)]| {
            let mut all: BTreeMap<_, _> =
                stages.iter().map(|(name, stage)| ((*name).to_owned(), server(*stage))).collect();
            all.insert("d".to_owned(), Facts::default());
            Stage::next(&cluster, &all)
        };
        let [plain, offered, spoken, required] =
            [Stage::Plain, Stage::Offered, Stage::Spoken, Stage::Required].map(Some);
        assert_eq!(next(&[("a", None), ("b", None), ("c", None)]), Stage::Required);
        assert_eq!(next(&[("a", plain), ("b", plain), ("c", plain)]), Stage::Offered);
        assert_eq!(next(&[("a", offered), ("b", plain), ("c", plain)]), Stage::Offered, "a run was broken off");
        assert_eq!(next(&[("a", offered), ("b", offered), ("c", None)]), Stage::Spoken, "c is new");
        assert_eq!(next(&[("a", required), ("b", plain), ("c", required)]), Stage::Required, "b was away");
        assert_eq!(next(&[("a", offered), ("b", offered)]), Stage::Offered, "c does not answer");
        assert_eq!(next(&[("a", spoken), ("b", spoken), ("c", spoken)]), Stage::Required);
        assert_eq!(next(&[("a", required), ("b", required)]), Stage::Required);

        let running = UnitFact { active: "active".to_owned(), ..UnitFact::default() };
        let format_1 = Facts { units: [(SERVER.to_owned(), running)].into(), ..Facts::default() };
        let all = ["a", "b", "c", "d"].map(|name| (name.to_owned(), format_1.clone())).into();
        assert_eq!(Stage::next(&cluster, &all), Stage::Offered);
    }
}
