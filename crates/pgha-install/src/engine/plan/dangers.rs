//! The consequences of a plan that the operator must confirm.

use std::collections::BTreeSet;

use super::cluster::Plan;
use crate::credentials::secrets::ROLES;
use crate::resource::Danger;
use crate::resource::sql::Name;
use crate::roles::cluster_settings::SettingChange;

impl Plan {
    /// One sentence per consequence. Disturbances count only if the cluster is running (`alive`), or is migrated.
    pub fn dangers(&self, alive: bool) -> Vec<String> {
        let alive = alive || self.stops_cluster;
        let mut dangers = if alive { self.disturbances.clone() } else { Vec::new() };
        if self.hosts.is_empty() && !self.leaving.is_empty() {
            dangers.push("the cluster will be destroyed: no hosts remain".to_owned());
        }
        for plan in self.all() {
            for item in &plan.items {
                match &item.change.danger {
                    Some(Danger::Loss(text)) => dangers.push(format!("{}: {text}", plan.host)),
                    Some(Danger::Disturbance(text)) if alive => dangers.push(format!("{}: {text}", plan.host)),
                    _ => {}
                }
            }
        }
        dangers.extend(self.database.dropped.iter().map(|object| {
            format!("{object} existed and was dropped: it is created again, but only `pgha-install restore` brings back what it had")
        }));
        if self.database.other_passwords {
            dangers.push(
                "the members' passwords differ from the secrets file and will be overwritten: check that the file is not an outdated copy".to_owned(),
            );
        }
        let owners = self.database.passwords.iter().filter(|role| ROLES.iter().all(|(own, _)| own != role));
        dangers.extend(
            owners
                .map(|owner| Name(owner))
                .map(|owner| format!("the password of {owner} will change: its clients need the new one to connect")),
        );
        dangers.extend(
            self.database
                .objects
                .iter()
                .filter_map(|change| change.danger.as_ref())
                .collect::<BTreeSet<_>>()
                .into_iter()
                .cloned(),
        );
        if self.pause {
            dangers.push(
                "the cluster is paused until all members have the new timing: there is no automatic failover during that time".to_owned(),
            );
        }
        let named = self.settings.iter().filter(|change| !change.former_default);
        dangers.extend(named.map(|SettingChange { name, before, after, .. }| {
            format!("{name} will change from {before} to {after}: remove it from the inventory to keep the cluster's current value")
        }));
        dangers
    }
}
