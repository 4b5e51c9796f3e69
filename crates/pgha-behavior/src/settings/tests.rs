//! The comparisons, with answers as PostgreSQL gives them.

use std::collections::BTreeMap;

use pgha_core::wire::{ClusterSettings, SynchronousMode};

use super::durability::Durability;
use super::parameters::{Comparison, Side};
use super::{Override, Server, Setting, Values, environment};

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn server(name: &str, category: &str, value: &str) -> Server {
    let setting =
        Setting { value: value.to_owned(), is_set: true, category: category.to_owned(), ..Setting::default() };
    Server {
        settings: [(name.to_owned(), setting)].into(),
        roles: vec!["ann".to_owned(), "bob".to_owned()],
        databases: vec!["hr".to_owned(), "shop".to_owned()],
        ..Server::default()
    }
}

fn compared(old: &Server, after: &[(&str, &str)], is_upgrade: bool) -> String {
    let sides = [Side { host: "db1".to_owned(), before: old.configured(), after: values(after) }];
    let differences = Comparison { old, sides: &sides, is_upgrade }.differences(&BTreeMap::new());
    differences.into_iter().map(|it| it.what).collect()
}

#[test]
fn only_what_clients_lose_is_a_difference() {
    for (name, category, before, after, differs) in [
        ("of_a_later_version", "A later category", "a", "b", true),
        ("work_mem", "Resource Usage / Memory", "8192", "4096", false),
        ("max_prepared_transactions", "Resource Usage / Memory", "10", "0", true),
        ("max_connections", "Connections", "100", "99", true),
        ("max_connections", "Connections", "99", "100", false),
        ("synchronous_commit", "Write-Ahead Log / Settings", "remote_apply", "on", true),
        ("synchronous_commit", "Write-Ahead Log / Settings", "local", "on", false),
        ("fsync", "Write-Ahead Log / Settings", "on", "off", true),
        ("wal_level", "Write-Ahead Log / Settings", "logical", "replica", true),
        ("track_commit_timestamp", "Replication / Sending Servers", "on", "off", true),
        ("transaction_timeout", "Client Connection Defaults", "5", "0", true),
        ("port", "Connections", "1", "2", false),
        ("lc_messages", "Client Connection Defaults", "en_US.UTF-8", "C", false),
        ("lc_messages", "Client Connection Defaults", "de_DE.UTF-8", "C", true),
        ("shared_preload_libraries", "Client Connection Defaults", "$libdir/a, pg_stat_statements", "b,a", false),
        ("shared_preload_libraries", "Client Connection Defaults", "a,b", "a", true),
    ] {
        let found = compared(&server(name, category, before), &[(name, after)], false);
        assert_eq!(!found.is_empty(), differs, "{name} from {before} to {after}: {found}");
    }
}

#[test]
fn the_parameter_of_an_extension_is_compared_by_its_type_and_never_shown() {
    let mut old = server("app.secret", "", "1000");
    assert_eq!(compared(&old, &[], false), "app.secret would not be set on db1, for all roles and databases");
    let changed = compared(&old, &[("app.secret", "1s")], false);
    assert_eq!(changed, "app.secret would have another value on db1, for all roles and databases");
    let setting = old.settings.get_mut("app.secret").unwrap();
    (setting.vartype, setting.unit, setting.default) = ("integer".into(), Some("ms".into()), Some("1000".into()));
    assert_eq!(compared(&old, &[("app.secret", "1s")], false) + &compared(&old, &[], false), "");
}

#[test]
fn roles_and_databases_with_their_own_value_are_not_affected() {
    let affected = |overrides: &[(&str, &str)], is_upgrade| {
        let mut old = server("timezone", "", "UTC");
        let name = |name: &str| (name != "all").then(|| name.to_owned());
        let own = |(role, database): &(&str, &str)| Override {
            name: "timezone".to_owned(),
            role: name(role),
            database: name(database),
        };
        old.overrides = overrides.iter().map(own).collect();
        compared(&old, &[("timezone", "GMT")], is_upgrade)
            .replace("timezone would be `GMT` instead of `UTC` on db1, for ", "")
    };
    assert_eq!(affected(&[("ann", "all"), ("all", "hr")], false), "the roles bob in the databases shop");
    assert_eq!(affected(&[("ann", "shop"), ("all", "hr")], false), "the roles bob in the databases shop");
    assert_eq!(affected(&[("ann", "all"), ("bob", "hr"), ("bob", "shop")], false), "");
    assert_eq!(affected(&[("all", "all")], false), "");
    assert_eq!(affected(&[("all", "all")], true), "pg_upgrade would drop ALTER ROLE ALL SET timezone");
}

#[test]
fn an_upgrade_asks_for_each_default_of_the_new_version() {
    let mut old = server("array_nulls", "", "on");
    old.settings.get_mut("array_nulls").unwrap().is_set = false;
    let sides = [Side { host: "db1".to_owned(), before: Values::new(), after: Values::new() }];
    assert!(Comparison { old: &old, sides: &sides, is_upgrade: false }.questions().is_empty());
    let upgrade = Comparison { old: &old, sides: &sides, is_upgrade: true };
    let answers: BTreeMap<_, _> = upgrade.questions().into_iter().map(|it| (it, "off".to_owned())).collect();
    assert_eq!(upgrade.differences(&answers)[0].name.as_str(), "parameter:array_nulls");
    assert!(upgrade.differences(&BTreeMap::new()).is_empty(), "the parameter was removed");
}

#[test]
fn the_operators_variables_are_compared_without_their_values() {
    let managers = [("LANG", "C"), ("PATH", "/usr/bin:/bin"), ("PG_OOM_ADJUST_FILE", "x"), ("SYSTEMD_EXEC_PID", "1")];
    assert!(environment::compare(values(&managers), values(&[("PGHA_LIBRARY", "4")]), "db1").is_empty());
    let ports = ["5432", "5433"].map(|port| environment::of_operator(values(&[("PGPORT", port)])).len());
    assert_eq!(ports, [0, 1]);
    let before = values(&[("PATH", "/opt/bin:/bin"), ("SAME", "hunter1"), ("TOKEN", "hunter2")]);
    let after = values(&[("NEW", "hunter3"), ("SAME", "hunter1"), ("TOKEN", "hunter4")]);
    assert_eq!(environment::paths(before.clone()), [("PATH".to_owned(), "/opt/bin".to_owned())].into());
    let found = environment::compare(before, after, "db1");
    let names: Vec<&str> = found.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["environment:NEW", "environment:PATH", "environment:TOKEN"]);
    assert!(!format!("{found:?}").contains("hunter"));
}

#[test]
fn a_weaker_commit_is_a_difference() {
    let settings = |synchronous_mode, synchronous_mode_strict, synchronous_node_count| ClusterSettings {
        synchronous_mode,
        synchronous_mode_strict,
        synchronous_node_count,
        ..ClusterSettings::default()
    };
    let [off, on, strict, two] = [
        settings(SynchronousMode::Off, false, 1),
        settings(SynchronousMode::On, false, 1),
        settings(SynchronousMode::On, true, 1),
        settings(SynchronousMode::Quorum, true, 2),
    ];
    for (names, manager, after, standbys, expected) in [
        ("", None, &off, 2, ""),
        ("", None, &strict, 2, ""),
        ("a, b", Some(&off), &off, 2, "from 1 to 0"),
        ("a, b", Some(&off), &on, 2, "continue without a standby"),
        ("\"a 2 (b\"", None, &strict, 1, ""),
        ("a", Some(&on), &on, 1, ""),
        ("a", Some(&on), &on, 0, "from 1 to 0"),
        ("__patroni_strict_sync_replica_placeholder__", Some(&strict), &on, 2, "continue without a standby"),
        ("FIRST 2(a,b)", None, &strict, 2, "from 2 to 1"),
        ("any 2 (a, b, c)", None, &two, 3, "now waits for 2"),
        ("2 (a,b)", Some(&two), &two, 2, ""),
    ] {
        let found = Durability::running(names, manager).compare(Durability::managed(after, standbys));
        let what = found.map(|it| it.what).unwrap_or_default();
        assert!(what.contains(expected) && what.is_empty() == expected.is_empty(), "{names}: {what}");
    }
}
