//! Checks cluster settings before they are stored: errors, and warnings for the operator.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::document::ClusterConfig;
use super::reader;
use super::refused::Refused;
use super::settings::PARAMETERS;
use crate::postgres::parameters::risks::{durability_risk, logging_risk};
use crate::postgres::parameters::{Catalog, Checked};
use crate::types::name::NodeName;
use crate::wire::member::Member;

impl ClusterConfig {
    /// [`Self::refused`], and every parameter that a server with this catalog would reject, or that would break the cluster.
    pub fn refused_by(&self, catalog: &Catalog) -> Vec<Refused> {
        let parameters = self.settings().parameters.iter().filter_map(|(name, text)| match catalog.check(name, text) {
            Ok(_) => Some(Refused::parameter(name, &catalog.breakage(name, text)?)),
            Err(why) => Some(Refused::parameter(name, &why)),
        });
        self.refused().iter().cloned().chain(parameters).collect()
    }

    /// A warning for each setting that is valid but risky or without effect.
    pub fn remarks(&self, catalog: &Catalog) -> Vec<String> {
        let synchronous = self.settings().is_synchronous();
        let parameters = self.settings().parameters.iter().filter_map(|(name, text)| match catalog.check(name, text).ok()? {
            Checked::Known(value) => {
                let lower = name.to_ascii_lowercase();
                let why = durability_risk(&lower, &value, synchronous).or_else(|| logging_risk(&lower, &value))?;
                Some(format!("{PARAMETERS}{name} = {text}: {why}"))
            }
            Checked::Placeholder => Some(format!(
                "{PARAMETERS}{name}: no loaded library defines this parameter, so it has no effect yet; check the spelling"
            )),
        });
        let timings = reader::FOR_PATRONICTL.iter().filter_map(|key| {
            let value = self.raw().get(*key).filter(|value| !value.is_null())?;
            Some(format!("{key} = {value}: only patronictl reads it; pgha's own timings are in agent.toml ([timing])"))
        });
        let unused = self.unused().iter().map(|key| format!("{key}: pgha ignores this Patroni setting"));
        parameters.chain(timings).chain(unused).collect()
    }

    /// A warning for each parameter that has changed since `before` and that some members override.
    pub fn without_effect(&self, before: &Self, members: &BTreeMap<NodeName, Arc<Member>>) -> Vec<String> {
        let changed = |(name, text): &(&String, &String)| before.settings().parameters.get(*name) != Some(*text);
        let parameters = self.settings().parameters.iter().filter(changed).filter_map(|(name, text)| {
            let lower = name.to_ascii_lowercase();
            let own = members.iter().filter(|(_, member)| member.pgha_own_settings.contains(&lower));
            let names: Vec<&str> = own.map(|(name, _)| name.as_str()).collect();
            (!names.is_empty()).then(|| {
                format!(
                    "{PARAMETERS}{name} = {text} has no effect on {}, which override it with `parameters` in \
                     [postgres] in the inventory (agent.toml), or with ALTER SYSTEM",
                    names.join(", ")
                )
            })
        });
        parameters.collect()
    }
}
