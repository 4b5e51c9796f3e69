//! Parses the cluster settings key by key, as Patroni does, and collects the invalid ones.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::permanent_slot::PermanentSlot;
use super::refused::Refused;
use super::settings::{
    ClusterSettings, PARAMETERS, STRICT_BY_DEFAULT, SYNCHRONOUS_MODE, SynchronousMode, synchronous_mode,
};
use crate::diagnostics::suggestion::nearest;
use crate::postgres::parameters::did_you_mean;
use crate::postgres::parameters::value::Unit;
use crate::types::name::SlotName;
use crate::wire::codec::{long, milliseconds, scalar_text, seconds, truth, truthy};

/// They tell `patronictl` what to expect; pgha's own timings are in `agent.toml`.
pub(super) const FOR_PATRONICTL: [&str; 3] = ["ttl", "loop_wait", "retry_timeout"];

/// Where permanent slots may stand; Patroni reads the first one that holds any.
const SLOTS: [&str; 3] = ["permanent_replication_slots", "permanent_slots", "slots"];

/// Patroni's settings that pgha has no use for.
const UNUSED: [&str; 5] =
    ["check_timeline", "ignore_slots", "max_timelines_history", "primary_race_backoff", "watchdog"];

/// The same in section `postgresql`.
const UNUSED_OF_POSTGRESQL: [&str; 22] = [
    "authentication",
    "before_stop",
    "bin_dir",
    "bin_name",
    "callbacks",
    "config_dir",
    "connect_address",
    "create_replica_method",
    "create_replica_methods",
    "custom_conf",
    "data_dir",
    "listen",
    "pg_ctl_timeout",
    "pgpass",
    "pre_promote",
    "proxy_address",
    "recovery_conf",
    "remove_data_directory_on_diverged_timelines",
    "remove_data_directory_on_rewind_failure",
    "rewind",
    "use_pg_rewind",
    "use_slots",
];

/// What a reader could not use.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) refused: Vec<Refused>,
    pub(super) unused: Vec<String>,
}

/// Reads the whole document.
pub(super) fn read(document: &Map<String, Value>) -> (ClusterSettings, Notes) {
    let mut reader = Reader { notes: Notes::default(), prefix: "", object: document, read: BTreeSet::new() };
    let settings = reader.settings();
    reader.others(&UNUSED, |_, _| Other::Unknown);
    (settings, reader.notes)
}

/// A key that pgha does not read and Patroni has no name for.
enum Other {
    /// It may be a name of somebody's own.
    Own,
    /// It must be a mistake.
    Unknown,
    /// It would change what Postgres does, elsewhere.
    Refused(&'static str),
}

/// Reads one JSON object.
struct Reader<'a> {
    notes: Notes,
    prefix: &'static str,
    object: &'a Map<String, Value>,
    read: BTreeSet<&'static str>,
}

impl<'a> Reader<'a> {
    fn settings(&mut self) -> ClusterSettings {
        let default = ClusterSettings::default();
        let mut settings = ClusterSettings {
            maximum_lag_on_failover: self
                .get("maximum_lag_on_failover", "a number of bytes, as in 1048576 or \"16MB\"", bytes)
                .unwrap_or(default.maximum_lag_on_failover),
            maximum_lag_on_syncnode: self
                .get("maximum_lag_on_syncnode", "a number of bytes, as in \"16MB\", or -1", bytes_or_unlimited)
                .flatten(),
            synchronous_mode: self.synchronous_mode(default.synchronous_mode),
            synchronous_mode_strict: self.flag("synchronous_mode_strict", default.synchronous_mode_strict),
            synchronous_node_count: self
                .get("synchronous_node_count", "an integer of at least 1", count)
                .unwrap_or(default.synchronous_node_count),
            pause: self.flag("pause", default.pause),
            primary_start_timeout: self
                .length_of_time(["primary_start_timeout", "master_start_timeout"])
                .unwrap_or(default.primary_start_timeout),
            primary_stop_timeout: self
                .length_of_time(["primary_stop_timeout", "master_stop_timeout"])
                .filter(|timeout| timeout.0 > 0),
            failsafe_mode: self.flag("failsafe_mode", default.failsafe_mode),
            early_failover: self.flag("early_failover", default.early_failover),
            leader_patience: self.get(
                "leader_patience",
                "a number of milliseconds, as in 1500 or \"2s\"",
                milliseconds,
            ),
            separate_zookeeper_leader: self.flag("separate_zookeeper_leader", default.separate_zookeeper_leader),
            prewarm: self.flag("prewarm", default.prewarm),
            member_slots_ttl: self.get("member_slots_ttl", SECONDS, seconds).unwrap_or(default.member_slots_ttl),
            ..default
        };
        for name in FOR_PATRONICTL {
            self.get(name, SECONDS, seconds);
        }
        self.flag(STRICT_BY_DEFAULT, false);
        // Its leader takes no writes, which nobody should believe of one that does.
        self.get("standby_cluster", "null, because pgha does not support standby clusters", |_| None::<()>);
        self.permanent_slots(&mut settings);
        if let Some(postgresql) = self.get("postgresql", "an object", Value::as_object) {
            self.within("postgresql.", postgresql, |inner| inner.postgresql(&mut settings));
        }
        settings
    }

    /// A typing error must not make commits wait for nobody.
    fn synchronous_mode(&mut self, default: SynchronousMode) -> SynchronousMode {
        let read = self.get(SYNCHRONOUS_MODE, "true, false or \"quorum\"", synchronous_mode);
        let is_given = self.object.get(SYNCHRONOUS_MODE).is_some_and(|value| !value.is_null());
        read.unwrap_or(if is_given { SynchronousMode::On } else { default })
    }

    fn permanent_slots(&mut self, settings: &mut ClusterSettings) {
        let objects = SLOTS.map(|name| (name, self.get(name, "an object", Value::as_object)));
        let filled = objects.iter().find_map(|(name, slots)| Some((*name, slots.filter(|slots| !slots.is_empty())?)));
        let Some((key, slots)) = filled else { return };
        for (name, value) in slots {
            match permanent_slot(name, value) {
                Ok(Some((name, kind))) => {
                    settings.slots.insert(name, kind);
                }
                Ok(None) => {}
                Err(why) => self.refuse(&format!("{key}.{name}"), why.to_owned()),
            }
        }
    }

    fn postgresql(&mut self, settings: &mut ClusterSettings) {
        if let Some(parameters) = self.get("parameters", "an object", Value::as_object) {
            for (name, value) in parameters.iter().filter(|(_, value)| !value.is_null()) {
                match scalar_text(value) {
                    Some(text) => drop(settings.parameters.insert(name.clone(), text)),
                    None => self.notes.refused.push(Refused {
                        key: format!("{PARAMETERS}{name}"),
                        why: format!(
                            "{} is not a valid parameter value: expected a string, a number or a boolean",
                            shown(value)
                        ),
                    }),
                }
            }
        }
        let rate = "options of pg_basebackup, as in {\"max-rate\": \"100M\"}, with a rate from 32k to 1024M per second";
        settings.copy_rate = self.get("basebackup", rate, copy_rate).flatten();
        self.others(&UNUSED_OF_POSTGRESQL, |name, known| {
            let of_a_role = ["parameters_", "pg_hba_", "pg_ident_"].iter().any(|begin| name.starts_with(begin));
            match name {
                "pg_hba" => Other::Refused("set pg_hba.conf lines with `hba` in [postgres] of the inventory"),
                "pg_ident" => Other::Refused("set pg_ident.conf lines with `ident` in [postgres] of the inventory"),
                _ if of_a_role => Other::Refused("pgha does not support role-specific settings"),
                // Patroni's users describe ways to make a member under names of their own.
                _ if known.is_none() => Other::Own,
                _ => Other::Unknown,
            }
        });
    }

    fn within(&mut self, prefix: &'static str, object: &'a Map<String, Value>, read: impl FnOnce(&mut Self)) {
        let notes = std::mem::take(&mut self.notes);
        let mut inner = Self { notes, prefix, object, read: BTreeSet::new() };
        read(&mut inner);
        self.notes = inner.notes;
    }

    /// Judges the keys that were not read; `judge` has the name that is nearest.
    fn others(&mut self, unused: &'static [&'static str], judge: impl Fn(&str, Option<&str>) -> Other) {
        let object = self.object;
        for name in object.keys().filter(|name| !self.read.contains(name.as_str())).collect::<Vec<_>>() {
            let names = self.read.iter().chain(unused).copied();
            let known = nearest(name, names);
            match judge(name, known) {
                _ if unused.contains(&name.as_str()) => self.notes.unused.push(format!("{}{name}", self.prefix)),
                Other::Own => self.notes.unused.push(format!("{}{name}", self.prefix)),
                Other::Unknown => self.refuse(name, format!("unknown setting{}", did_you_mean(known))),
                Other::Refused(why) => self.refuse(name, why.to_owned()),
            }
        }
    }

    fn refuse(&mut self, key: &str, why: String) {
        self.notes.refused.push(Refused { key: format!("{}{key}", self.prefix), why });
    }

    /// The value under `key`; `None`, noted unless it is absent or null, when it is not what it should be.
    fn get<T>(&mut self, key: &'static str, expected: &str, convert: impl FnOnce(&'a Value) -> Option<T>) -> Option<T> {
        self.read.insert(key);
        let object = self.object;
        let value = object.get(key).filter(|value| !value.is_null())?;
        let converted = convert(value);
        if converted.is_none() {
            self.refuse(key, format!("{} is invalid: expected {expected}", shown(value)));
        }
        converted
    }

    fn flag(&mut self, key: &'static str, default: bool) -> bool {
        self.get(key, "true or false", truth).unwrap_or(default)
    }

    /// Under its name, or under the one that it had once.
    fn length_of_time(&mut self, [name, old]: [&'static str; 2]) -> Option<crate::types::time::Millis> {
        let current = self.get(name, SECONDS, seconds);
        let older = self.get(old, SECONDS, seconds);
        if self.object.contains_key(name) { current } else { older }
    }
}

const SECONDS: &str = "a number of seconds, as in 30 or \"5min\"";

fn shown(value: &Value) -> String {
    value.to_string().chars().take(80).collect()
}

/// Patroni's forms (`is_physical_slot`, `is_logical_slot`): nothing at all is a physical slot, a database and a plugin make a
/// logical one. `None` is a slot that only a standby cluster has.
fn permanent_slot(name: &str, value: &Value) -> Result<Option<(SlotName, PermanentSlot)>, &'static str> {
    let name = SlotName::parse(name).ok_or("a slot name must have 1 to 63 characters from a-z, 0-9 and `_`")?;
    if !truthy(value) {
        return Ok(Some((name, PermanentSlot::Physical)));
    }
    let slot = value.as_object().ok_or("expected an object, as in {\"type\": \"physical\"}")?;
    let text = |key: &str| slot.get(key).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned);
    if text("cluster_type").as_deref() == Some("standby") {
        return Ok(None);
    }
    let kind = match (slot.get("type").map(Value::as_str), text("database"), text("plugin")) {
        (None | Some(Some("logical")), Some(database), Some(plugin)) => PermanentSlot::Logical { database, plugin },
        (Some(Some("logical")), ..) => return Err("a logical slot needs `database` and `plugin`"),
        (None | Some(Some("physical")), ..) => PermanentSlot::Physical,
        _ => return Err("the slot type must be \"physical\" or \"logical\""),
    };
    Ok(Some((name, kind)))
}

fn count(value: &Value) -> Option<usize> {
    long(value, None).and_then(|number| usize::try_from(number).ok()).filter(|count| *count > 0)
}

fn bytes(value: &Value) -> Option<u64> {
    long(value, Some(Unit::BYTE)).and_then(|number| u64::try_from(number).ok())
}

#[expect(clippy::option_option, reason = "the outer one: could be read; the inner one: is there a limit")]
fn bytes_or_unlimited(value: &Value) -> Option<Option<u64>> {
    long(value, Some(Unit::BYTE)).map(|number| u64::try_from(number).ok())
}

/// `max-rate` among options as Patroni takes them: an object, or a list of such and of words. The rest is pgha's own affair.
#[expect(clippy::option_option, reason = "the outer one: could be read; the inner one: is there a limit")]
fn copy_rate(options: &Value) -> Option<Option<u32>> {
    let rate = match options {
        Value::Object(options) => options.get("max-rate"),
        Value::Array(options) => options.iter().find_map(|option| option.get("max-rate")),
        _ => return None,
    };
    let Some(rate) = rate else { return Some(None) };
    let text = scalar_text(rate)?;
    // pg_basebackup's own units: kilobytes where there is none.
    let (digits, unit) =
        text.find(|letter: char| !letter.is_ascii_digit()).map_or((&*text, "k"), |at| text.split_at(at));
    let factor = match unit {
        "k" => 1,
        "M" => 1024,
        _ => return None,
    };
    let rate = digits.parse::<u32>().ok()?.checked_mul(factor)?;
    (32..=1 << 20).contains(&rate).then_some(Some(rate))
}
