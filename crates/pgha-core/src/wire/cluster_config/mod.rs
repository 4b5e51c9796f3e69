//! Znode `config`: the settings of the whole cluster, changed with `PATCH /config`.

mod reader;
mod refused;
mod settings;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

pub use self::refused::Refused;
use self::settings::PARAMETERS;
pub use self::settings::{ClusterSettings, SynchronousMode};
use super::codec;
use super::{Member, WireError, merge_patch};
use crate::diagnostics::overrides::{silence, weakness};
use crate::observation::PermanentSlot;
use crate::postgres::parameters::{Catalog, Checked};
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;

/// The settings of the whole cluster: the document as it stands, and what pgha reads in it.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterConfig {
    raw: Map<String, Value>,
    settings: ClusterSettings,
    refused: Vec<Refused>,
    unused: Vec<String>,
}

impl ClusterConfig {
    /// Reads the znode. Only a document that is not a JSON object is an error; see [`Self::refused`] for the rest.
    pub fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        codec::read("znode `config`", "a JSON object of settings", bytes).map(Self::new)
    }

    /// Settings from a JSON object.
    pub fn new(raw: Map<String, Value>) -> Self {
        let (settings, reader::Notes { refused, unused }) = reader::read(&raw);
        Self { raw, settings, refused, unused }
    }

    /// Writes the znode: every key that was read, known or not.
    pub fn render(&self) -> Vec<u8> {
        codec::write(&self.raw)
    }

    /// The document as it stands.
    pub fn raw(&self) -> &Map<String, Value> {
        &self.raw
    }

    /// What pgha reads in it.
    pub fn settings(&self) -> &ClusterSettings {
        &self.settings
    }

    /// What cannot be used: values that nothing can be made of, and names that neither pgha nor Patroni has. See
    /// [`Refused::meanwhile`] for what holds in its place.
    pub fn refused(&self) -> &[Refused] {
        &self.refused
    }

    /// The same, and each setting of `postgresql.conf` that a Postgres with this catalog would refuse.
    pub fn refused_by(&self, catalog: &Catalog) -> Vec<Refused> {
        let parameters = self.settings.parameters.iter().filter_map(|(name, text)| {
            let why = catalog.check(name, text).err()?;
            Some(Refused::parameter(name, &why))
        });
        self.refused.iter().cloned().chain(parameters).collect()
    }

    /// One sentence for each setting that is taken and worth a word to the person who asks for it.
    pub fn remarks(&self, catalog: &Catalog) -> Vec<String> {
        let synchronous = self.settings.is_synchronous();
        let parameters = self.settings.parameters.iter().filter_map(|(name, text)| match catalog.check(name, text).ok()? {
            Checked::Known(value) => {
                let lower = name.to_ascii_lowercase();
                let why = weakness(&lower, &value, synchronous).or_else(|| silence(&lower, &value))?;
                Some(format!("{PARAMETERS}{name} = {text}: {why}"))
            }
            Checked::Placeholder => Some(format!(
                "{PARAMETERS}{name}: no loaded library defines this parameter, so it has no effect yet; check the spelling"
            )),
        });
        let timings = reader::FOR_PATRONICTL.iter().filter_map(|key| {
            let value = self.raw.get(*key).filter(|value| !value.is_null())?;
            Some(format!("{key} = {value}: only patronictl reads it; pgha's own timings are in agent.toml ([timing])"))
        });
        let unused = self.unused.iter().map(|key| format!("{key}: pgha ignores this Patroni setting"));
        parameters.chain(timings).chain(unused).collect()
    }

    /// One sentence for each setting of `postgresql.conf` that is another than `before`, and that some members have for themselves.
    pub fn without_effect(&self, before: &Self, members: &BTreeMap<NodeName, Arc<Member>>) -> Vec<String> {
        let changed = |(name, text): &(&String, &String)| before.settings.parameters.get(*name) != Some(*text);
        let parameters = self.settings.parameters.iter().filter(changed).filter_map(|(name, text)| {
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

    /// Dotted names of the settings that only Patroni has a use for.
    pub fn unused(&self) -> &[String] {
        &self.unused
    }

    /// The settings after a `PATCH`.
    #[must_use]
    pub fn patched(&self, patch: &Map<String, Value>) -> Self {
        let mut raw = self.raw.clone();
        merge_patch(&mut raw, patch);
        Self::new(raw)
    }

    /// The same settings of a cluster that is not paused.
    #[must_use]
    pub fn without_pause(&self) -> Self {
        self.patched(&Map::from_iter([("pause".to_owned(), Value::Null)]))
    }
}

/// A document with these settings, as Patroni spells them.
impl From<ClusterSettings> for ClusterConfig {
    fn from(settings: ClusterSettings) -> Self {
        let seconds = |length: Millis| Value::from(length.0 / 1000);
        let slot = |kind: &PermanentSlot| match kind {
            PermanentSlot::Physical => json!({"type": "physical"}),
            PermanentSlot::Logical { database, plugin } => {
                json!({"type": "logical", "database": database, "plugin": plugin})
            }
        };
        let slots: Map<String, Value> =
            settings.slots.iter().map(|(name, kind)| (name.to_string(), slot(kind))).collect();
        let parameters = (!settings.parameters.is_empty()).then(|| json!(settings.parameters));
        let copying = settings.copy_rate.map(|rate| json!({"max-rate": rate}));
        let postgresql = [("parameters", parameters), ("basebackup", copying)];
        let postgresql: Map<String, Value> =
            postgresql.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        let written = [
            ("maximum_lag_on_failover", Some(settings.maximum_lag_on_failover.into())),
            ("maximum_lag_on_syncnode", settings.maximum_lag_on_syncnode.map(Value::from)),
            ("synchronous_mode", Some(json!(settings.synchronous_mode))),
            ("synchronous_mode_strict", Some(settings.synchronous_mode_strict.into())),
            ("synchronous_node_count", Some(settings.synchronous_node_count.into())),
            ("pause", Some(settings.pause.into())),
            ("primary_start_timeout", Some(seconds(settings.primary_start_timeout))),
            ("primary_stop_timeout", settings.primary_stop_timeout.map(seconds)),
            ("failsafe_mode", Some(settings.failsafe_mode.into())),
            ("early_failover", Some(settings.early_failover.into())),
            ("leader_patience", settings.leader_patience.map(|patience| patience.0.into())),
            ("member_slots_ttl", Some(seconds(settings.member_slots_ttl))),
            ("slots", (!slots.is_empty()).then(|| slots.into())),
            ("postgresql", (!postgresql.is_empty()).then(|| postgresql.into())),
        ];
        let raw = written.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        Self { raw, settings, refused: Vec::new(), unused: Vec::new() }
    }
}

/// As it stands in the znode.
impl Serialize for ClusterConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.raw.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ClusterConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Map::deserialize(deserializer).map(Self::new)
    }
}

impl Refused {
    /// A setting of `postgresql.conf` for the whole cluster.
    pub fn parameter(name: &str, why: &impl fmt::Display) -> Self {
        Self { key: format!("{PARAMETERS}{name}"), why: why.to_string() }
    }

    /// A permanent slot.
    pub fn slot(name: &SlotName, why: &impl fmt::Display) -> Self {
        Self { key: format!("slots.{name}"), why: why.to_string() }
    }

    /// What holds in its place, for as long as it is stored.
    pub fn meanwhile(&self) -> &'static str {
        if self.key == reader::SYNCHRONOUS_MODE {
            "commits wait for standbys until it is corrected"
        } else if self.key.starts_with("slots.") {
            "the slot is ignored"
        } else {
            "the default applies"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> ClusterConfig {
        ClusterConfig::parse(text.as_bytes()).unwrap()
    }

    fn said(config: &ClusterConfig) -> Vec<String> {
        config.refused().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn silence_means_the_default() {
        let empty = config("{}");
        assert_eq!(empty.settings(), &ClusterSettings::default());
        assert!(empty.refused().is_empty());
        assert!(config(r#"{"pause":null,"postgresql":null}"#).refused().is_empty());
    }

    #[test]
    fn settings_are_what_a_document_made_of_them_says() {
        let settings = ClusterSettings {
            maximum_lag_on_failover: 5,
            maximum_lag_on_syncnode: Some(6),
            synchronous_mode: SynchronousMode::Quorum,
            synchronous_mode_strict: true,
            synchronous_node_count: 2,
            pause: true,
            primary_start_timeout: Millis::from_secs(7),
            primary_stop_timeout: Some(Millis::from_secs(8)),
            failsafe_mode: true,
            early_failover: false,
            leader_patience: Some(Millis(1500)),
            member_slots_ttl: Millis::from_secs(9),
            copy_rate: Some(2048),
            slots: BTreeMap::from([
                (SlotName::parse("backup").unwrap(), PermanentSlot::Physical),
                (
                    SlotName::parse("cdc").unwrap(),
                    PermanentSlot::Logical { database: "app".to_owned(), plugin: "pgoutput".to_owned() },
                ),
            ]),
            parameters: [("work_mem".to_owned(), "4MB".to_owned())].into(),
        };
        for settings in [settings, ClusterSettings::default()] {
            let document = ClusterConfig::from(settings);
            assert_eq!(ClusterConfig::parse(&document.render()).unwrap(), document);
        }
    }

    #[test]
    fn every_spelling_of_synchronous_mode() {
        for (text, mode) in [
            ("true", SynchronousMode::On),
            ("\"on\"", SynchronousMode::On),
            ("false", SynchronousMode::Off),
            ("\"off\"", SynchronousMode::Off),
            ("\"Quorum\"", SynchronousMode::Quorum),
        ] {
            let config = config(&format!("{{\"synchronous_mode\":{text}}}"));
            assert_eq!(config.settings().synchronous_mode, mode, "{text}");
            assert!(config.refused().is_empty());
        }
    }

    #[test]
    fn a_copy_has_a_limit_as_pg_basebackup_takes_it() {
        for (options, rate, refused) in [
            (r#"{"max-rate":"100M","checkpoint":"fast"}"#, Some(102_400), 0),
            (r#"["verbose",{"max-rate":"32k"}]"#, Some(32), 0),
            (r#"{"max-rate":500}"#, Some(500), 0),
            (r#"{"checkpoint":"fast"}"#, None, 0),
            (r#"{"max-rate":"31k"}"#, None, 1),
            (r#"{"max-rate":"2G"}"#, None, 1),
            (r#"{"max-rate":"5000M"}"#, None, 1),
        ] {
            let config = config(&format!(r#"{{"postgresql":{{"basebackup":{options}}}}}"#));
            assert_eq!((config.settings().copy_rate, config.refused().len()), (rate, refused), "{options}");
        }
    }

    #[test]
    fn parameters_become_text() {
        let config = config(
            r#"{"postgresql":{"parameters":{"max_connections":100,"work_mem":"4MB","jit":false,"wal_log_hints":true,
                "random_page_cost":1.1,"gone":null,"odd":[1]}}}"#,
        );
        let parameters = &config.settings().parameters;
        let expected = [
            ("jit", "off"),
            ("max_connections", "100"),
            ("random_page_cost", "1.1"),
            ("wal_log_hints", "on"),
            ("work_mem", "4MB"),
        ];
        assert!(parameters.iter().map(|(k, v)| (k.as_str(), v.as_str())).eq(expected));
        assert_eq!(
            said(&config),
            ["postgresql.parameters.odd: [1] is not a valid parameter value: expected a string, a number or a boolean"]
        );
    }

    #[test]
    fn wrong_values_fall_back_and_are_reported() {
        let config = config(
            r#"{"ttl":"soon","pause":"maybe","synchronous_node_count":0,"synchronous_mode":3,"maximum_lag_on_failover":-1,
                "standby_cluster":{"host":"a"},"postgresql":{"parameters":[]}}"#,
        );
        let expected = ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() };
        assert_eq!(config.settings(), &expected);
        assert_eq!(config.refused().len(), 7, "{:#?}", config.refused());
    }

    #[test]
    fn a_typing_error_does_not_make_commits_wait_for_nobody() {
        let mode = |text: &str| config(text).settings().synchronous_mode;
        assert_eq!(mode(r#"{"synchronous_mode":"quorm"}"#), SynchronousMode::On);
        assert_eq!(mode(r#"{"synchronous_mode":null}"#), SynchronousMode::Off);
        let refused = &config(r#"{"synchronous_mode":"quorm"}"#).refused()[0].clone();
        assert!(refused.meanwhile().contains("wait"), "{refused}");
    }

    #[test]
    fn permanent_slots_are_of_two_kinds() {
        let config = config(
            r#"{"slots":{"backup":{"type":"physical"},"cdc":{"type":"logical","database":"app","plugin":"pgoutput"},
                "untyped":{"database":"app","plugin":"pgoutput"},"bare":{"x":1},"zero":0,"none":null,"no":false,"empty":"",
                "elsewhere":{"cluster_type":"standby"},"BAD":{"type":"physical"},
                "half":{"type":"logical","database":"app"},"odd":7,"worse":{"type":1}}}"#,
        );
        let logical = PermanentSlot::Logical { database: "app".into(), plugin: "pgoutput".into() };
        let mut expected: BTreeMap<&str, &PermanentSlot> =
            ["backup", "bare", "zero", "none", "no", "empty"].map(|name| (name, &PermanentSlot::Physical)).into();
        expected.extend([("cdc", &logical), ("untyped", &logical)]);
        let slots: BTreeMap<&str, &PermanentSlot> =
            config.settings().slots.iter().map(|(name, kind)| (name.as_str(), kind)).collect();
        assert_eq!(slots, expected);
        assert_eq!(
            said(&config),
            [
                "slots.BAD: a slot name must have 1 to 63 characters from a-z, 0-9 and `_`",
                "slots.half: a logical slot needs `database` and `plugin`",
                "slots.odd: expected an object, as in {\"type\": \"physical\"}",
                "slots.worse: the slot type must be \"physical\" or \"logical\"",
            ]
        );
    }

    #[test]
    fn slots_have_older_names() {
        let slots = |text: &str| config(text).settings().slots.keys().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(slots(r#"{"slots":{"a":0},"permanent_slots":{"b":0}}"#), ["b"]);
        assert_eq!(slots(r#"{"slots":{"a":0},"permanent_slots":{},"permanent_replication_slots":null}"#), ["a"]);
    }

    #[test]
    fn numbers_have_units_where_patroni_reads_them() {
        let settings = config(
            r#"{"ttl":"30s","maximum_lag_on_failover":"16MB","maximum_lag_on_syncnode":"-1","member_slots_ttl":"30min",
                "primary_start_timeout":"5 min","primary_stop_timeout":90.0,"synchronous_node_count":"2"}"#,
        );
        assert_eq!(said(&settings), [""; 0]);
        let settings = settings.settings();
        assert_eq!(settings.maximum_lag_on_failover, 16 << 20);
        assert_eq!(settings.maximum_lag_on_syncnode, None);
        assert_eq!(settings.member_slots_ttl, Millis::from_secs(1800));
        assert_eq!(settings.primary_start_timeout, Millis::from_secs(300));
        assert_eq!(settings.primary_stop_timeout, Some(Millis::from_secs(90)));
        assert_eq!(settings.synchronous_node_count, 2);
        let wrong = config(r#"{"ttl":"16MB","maximum_lag_on_failover":"5min","member_slots_ttl":"1h 5min"}"#);
        assert_eq!(wrong.refused().len(), 3, "{:#?}", wrong.refused());
    }

    #[test]
    fn mistyped_names_are_found() {
        let mistyped = config(
            r#"{"ttl":30,"sycnhronous_mode":true,"zeta":1,"check_timeline":true,
                "postgresql":{"parameter":{},"use_slots":true,"our_own_way":{"command":"x"},"parameters":{"jit":1}}}"#,
        );
        assert_eq!(
            said(&mistyped),
            [
                "postgresql.parameter: unknown setting; did you mean `parameters`?",
                "sycnhronous_mode: unknown setting; did you mean `synchronous_mode`?",
                "zeta: unknown setting",
            ]
        );
        // What Patroni would heed is no mistake.
        assert_eq!(mistyped.unused(), ["postgresql.use_slots", "postgresql.our_own_way", "check_timeline"]);
    }

    #[test]
    fn what_stands_elsewhere_is_not_taken_in_silence() {
        let config = config(r#"{"postgresql":{"pg_hba":["x"],"pg_ident":[],"parameters_replica":{"jit":1}}}"#);
        assert_eq!(config.refused().len(), 3, "{:#?}", config.refused());
    }

    #[test]
    fn what_is_taken_may_be_worth_a_word() {
        let remarks = |text: &str| config(text).remarks(&Catalog::built_in());
        let said = remarks(
            r#"{"synchronous_mode":true,"check_timeline":true,"postgresql":{"parameters":
                {"FSYNC":"f","synchronous_commit":"Local","timescaledb.x":1,"jit":"on"}}}"#,
        );
        let about: Vec<&str> = said.iter().filter_map(|sentence| sentence.split([':', ' ']).next()).collect();
        let name = |name: &str| format!("postgresql.parameters.{name}");
        assert_eq!(about, [&name("FSYNC"), &name("synchronous_commit"), &name("timescaledb.x"), "check_timeline"]);
        assert!(remarks(r#"{"postgresql":{"parameters":{"synchronous_commit":"off"}}}"#).is_empty());
        assert!(remarks(r#"{"ttl":60}"#)[0].starts_with("ttl = 60: only patronictl reads it"));
    }

    #[test]
    fn members_with_a_value_of_their_own_are_named() {
        let member = |own: &str| {
            let text = format!(r#"{{"conn_url":"","api_url":"","state":"","role":"","pgha_own_settings":{own}}}"#);
            Member::parse(text.as_bytes()).unwrap()
        };
        let members = [("a", r#"["work_mem","jit"]"#), ("b", "null"), ("c", r#"["work_mem"]"#)];
        let members = members.map(|(name, own)| (NodeName::try_from(name).unwrap(), Arc::new(member(own)))).into();
        let before = config(r#"{"postgresql":{"parameters":{"jit":"on"}}}"#);
        let after = config(r#"{"postgresql":{"parameters":{"jit":"on","Work_Mem":"8MB","fsync":"on"}}}"#);
        let said = after.without_effect(&before, &members);
        assert!(said.len() == 1 && said[0].contains("Work_Mem = 8MB has no effect on a, c, which"), "{said:?}");
        assert!(before.without_effect(&after, &members).is_empty(), "it is taken away");
    }

    #[test]
    fn a_catalog_refuses_parameters() {
        let config = config(r#"{"ttl":"x","postgresql":{"parameters":{"max_conections":500,"work_mem":"8MB"}}}"#);
        let refused = config.refused_by(&Catalog::built_in());
        let keys: Vec<&str> = refused.iter().map(|it| it.key.as_str()).collect();
        assert_eq!(keys, ["ttl", "postgresql.parameters.max_conections"]);
    }

    #[test]
    fn older_names_still_count() {
        let settings = config(r#"{"master_start_timeout":"7"}"#).settings().clone();
        assert_eq!(settings.primary_start_timeout, Millis(7000));
        assert_eq!(config(r#"{"master_stop_timeout":7}"#).settings().primary_stop_timeout, Some(Millis(7000)));
        let both = config(r#"{"master_start_timeout":7,"primary_start_timeout":0}"#);
        assert_eq!(both.settings().primary_start_timeout, Millis(0));
    }

    #[test]
    fn a_patch_keeps_what_it_does_not_name() {
        let before = config(r#"{"zeta":1,"pause":true,"postgresql":{"parameters":{"jit":"on"},"x":{"y":2}}}"#);
        let patch = r#"{"pause":null,"postgresql":{"parameters":{"work_mem":"8MB"}}}"#;
        let after = before.patched(&serde_json::from_str(patch).unwrap());
        assert!(!after.settings().pause);
        assert_eq!(
            String::from_utf8(after.render()).unwrap(),
            r#"{"zeta":1,"postgresql":{"parameters":{"jit":"on","work_mem":"8MB"},"x":{"y":2}}}"#
        );
    }
}
