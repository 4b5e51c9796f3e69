//! Findings about PostgreSQL parameters that are overridden, unsafe or pending a restart.

use super::table::Finding;
use crate::decide::Memory;
use crate::diagnostics::overrides::Override;
use crate::observation::{Dcs, Observation, Origin};
use crate::postgres::parameters::risks::durability_risk;
use crate::postgres::parameters::secret::shown;

pub(super) fn check(memory: &Memory, observation: &Observation) -> impl Iterator<Item = Finding> {
    let synchronous = match &observation.dcs {
        Dcs::Seen(cluster) => cluster.settings().is_synchronous(),
        Dcs::Silent { .. } => false,
    };
    let episodes = memory.overrides.by_setting.iter().map(|(setting, episode)| {
        let (setting, by) = (setting.clone(), episode.by.clone());
        match episode.ended {
            None => Finding::SettingOverridden { value: shown(&setting, &episode.value), setting, by },
            Some(_) => Finding::SettingWasOverridden { cost: cost(&setting, episode), setting, by },
        }
    });
    let users = observation.settings.iter().filter(|setting| !setting.is_overridden()).flat_map(move |it| {
        let (setting, value) = (it.name.clone(), shown(&it.name, &it.value));
        let weak = durability_risk(&setting, &value, synchronous).map(|why| Finding::WeakSetting {
            setting: setting.clone(),
            value: value.clone(),
            whose: String::new(),
            why,
        });
        let waits = it.awaits_restart().then(|| Finding::SettingAwaitsRestart {
            setting: setting.clone(),
            value: value.clone(),
            cost: cost_until_restart(&setting, &value),
        });
        let altered = (it.origin == Origin::AlterSystem).then_some(Finding::AlterSystem { setting, value });
        weak.into_iter().chain(waits).chain(altered)
    });
    episodes.chain(users).collect::<Vec<_>>().into_iter()
}

/// The consequence of running with this value until the restart that applies pgha's.
fn cost_until_restart(setting: &str, value: &str) -> &'static str {
    match (setting, value) {
        ("archive_mode", "off") => ": WAL is not archived, and every restore needs it; take a backup after the restart",
        ("archive_mode", _) => ": unarchived WAL accumulates in pg_wal",
        ("hot_standby", "off") => ": as a standby it refuses all connections, including the agent's",
        ("wal_log_hints", "off") => ": without data checksums pg_rewind cannot be used, so a rejoin needs a clone",
        ("recovery_target_timeline", _) => ": as a standby it does not follow the next primary",
        _ => "",
    }
}

/// The consequence of an override that has ended.
fn cost(setting: &str, episode: &Override) -> String {
    let (Some(from), Some(to)) = (episode.from, episode.to) else { return String::new() };
    match setting {
        "synchronous_standby_names" => format!(": commits between {from} and {to} may not have waited for a standby"),
        "archive_command" | "archive_library" => {
            format!(
                ": WAL between {from} and {to} may not have been archived; pgha archives the remaining segments again"
            )
        }
        _ => String::new(),
    }
}
