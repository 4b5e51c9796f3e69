//! Tests of parsing, patching and checking the cluster settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::postgres::parameters::Catalog;
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;
use crate::wire::Member;

fn config(text: &str) -> ClusterConfig {
    ClusterConfig::parse(text.as_bytes()).unwrap()
}

fn said(config: &ClusterConfig) -> Vec<String> {
    config.refused().iter().map(ToString::to_string).collect()
}

#[test]
fn a_missing_key_has_its_default() {
    let empty = config("{}");
    assert_eq!(empty.settings(), &ClusterSettings::default());
    assert!(empty.refused().is_empty());
    assert!(config(r#"{"pause":null,"postgresql":null}"#).refused().is_empty());
}

#[test]
fn settings_survive_a_round_trip() {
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
        separate_zookeeper_leader: false,
        prewarm: false,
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
fn the_clone_rate_is_parsed_as_by_pg_basebackup() {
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
fn a_typo_does_not_disable_synchronous_mode() {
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
    // A setting that Patroni uses is not an error.
    assert_eq!(mistyped.unused(), ["postgresql.use_slots", "postgresql.our_own_way", "check_timeline"]);
}

#[test]
fn settings_that_belong_elsewhere_are_refused() {
    let config = config(r#"{"postgresql":{"pg_hba":["x"],"pg_ident":[],"parameters_replica":{"jit":1}}}"#);
    assert_eq!(config.refused().len(), 3, "{:#?}", config.refused());
}

#[test]
fn valid_but_risky_settings_cause_warnings() {
    let remarks = |text: &str| config(text).remarks(&Catalog::built_in(crate::postgres::version::PgVersion::DEFAULT));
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
    let refused = config.refused_by(&Catalog::built_in(crate::postgres::version::PgVersion::DEFAULT));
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

#[test]
fn only_values_that_cannot_be_secret_are_shown_to_readers() {
    let harmless = r#"{"synchronous_mode":"quorum","slots":{"a":{"database":"b","plugin":"c"}},"postgresql":{"use_slots":true,
        "parameters":{"Work_Mem":"7MB","shared_preload_libraries":"x","pg_stat_statements.max":100}}}"#;
    let config = ClusterConfig::parse(harmless.as_bytes()).unwrap();
    assert_eq!(&config.without_secrets(), config.raw());
    let secret = r#"{"token":"needle","standby_cluster":{"restore_command":"needle"},"postgresql":{"pg_hba":["needle"],
        "authentication":{"superuser":{"password":"needle"}},"wal_g":{"command":"needle"},"parameters":{"app.jwt":"needle",
        "app.pin":4711,"jwt":"needle","SSL_PASSPHRASE_COMMAND":"needle","primary_conninfo":"needle","work_mem":["needle"]}}}"#;
    let shown = serde_json::to_string(&ClusterConfig::parse(secret.as_bytes()).unwrap().without_secrets()).unwrap();
    assert!(
        !shown.contains("needle") && !shown.contains("4711") && shown.contains(r#""app.jwt":"(hidden)""#),
        "{shown}"
    );
}
