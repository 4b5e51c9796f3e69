//! Checks the command line, exit codes, events, ports, inventory and secrets file against the released interface.

use clap::{CommandFactory as _, Parser as _};
use pgha_core::config::EXPORTER_PORT;
use pgha_interface::{check, check_page, command_help, command_line, input_keys, key_tables, output_keys};
use pgha_inventory::Inventory;
use pgha_inventory::model::{self, Cluster};

use super::args::Cli;
use super::exit::ExitStatus;
use super::shared_flags::shown;
use crate::credentials::secrets::Secrets;
use crate::engine::command::error::CommandError;
use crate::engine::outcome::Outcome;
use crate::engine::plan::Plan;
use crate::output::json::Line;
use crate::roles::descriptor::StatusColumn;
use crate::roles::registry;

/// An inventory that sets no port, with an encrypted archive, one database and a pooler.
fn example() -> Cluster {
    let text = concat!(include_str!("../../../../inventory/lab.toml"), "\n[[databases]]\nname = \"app\"\n[pooler]\n");
    pgha_inventory::parse("lab.toml", text).unwrap()
}

#[test]
fn released_command_line() {
    check("pgha-install-cli", command_line(pgha_help::accepted(Cli::command(), shown)));
    check_page("pgha-install", command_help(Cli::command()));
}

#[test]
fn released_exit_codes() {
    let cli = |flags: &[&str]| Cli::try_parse_from([&["pgha-install", "/dev/null"][..], flags].concat());
    let code = |flags: &[&str], outcome| ExitStatus::of(outcome, cli(flags).unwrap().check) as i32;
    let invalid = CommandError::from(pgha_inventory::parse("t", "[").unwrap_err());
    let cases = [
        ("success", code(&[], Outcome::Done(1))),
        ("--plan: changes pending", code(&["--plan"], Outcome::Planned(1))),
        ("--plan --check: no changes", code(&["--plan", "--check"], Outcome::Planned(0))),
        ("--plan --check: changes pending", code(&["--plan", "--check"], Outcome::Planned(1))),
        ("failure", code(&[], Outcome::Failed)),
        ("declined", code(&[], Outcome::Declined)),
        ("some hosts failed", code(&[], Outcome::SomeFailed)),
        ("some hosts unreachable", code(&[], Outcome::Partly)),
        ("invalid command line", cli(&["--no-such-flag"]).unwrap_err().exit_code()),
        ("invalid inventory", ExitStatus::of_error(&invalid, false) as i32),
        ("second interrupt", ExitStatus::Aborted as i32),
    ];
    check("pgha-install-exit-codes", cases.map(|(case, code)| format!("{code} {case}")));
}

#[test]
fn released_inventory_keys() {
    check("inventory", input_keys::<Inventory>());
    check_page("inventory", key_tables::<Inventory>());
}

#[test]
fn released_events() {
    let mut entries = output_keys::<Line<'_>>();
    // The event carries the plan as a JSON value.
    entries.extend(output_keys::<Plan>().iter().map(|key| format!("{{event=planned}}.plan.{key}")));
    for column in registry::ALL.iter().flat_map(|role| role.reporting().status_columns()) {
        let (StatusColumn::State(key, _) | StatusColumn::Version(key, _)) = column;
        entries.push(format!("{{event=status}}.hosts[].{key}"));
    }
    check("pgha-install-events", entries);
}

#[test]
fn released_ports() {
    let defaults = example();
    let pooler = defaults.pooler.as_ref().unwrap();
    let ports = [
        ("postgres", defaults.port),
        ("haproxy read-write", defaults.haproxy.port),
        ("haproxy read-only", defaults.haproxy.read_port),
        ("haproxy statistics", defaults.haproxy.stats_port),
        ("haproxy drain", pooler.drain_port),
        ("haproxy relay read-write", model::POOLER_RELAY_PORTS.0),
        ("haproxy relay read-only", model::POOLER_RELAY_PORTS.1),
        ("pgbouncer read-write", pooler.port),
        ("pgbouncer read-only", pooler.read_port),
        ("exporter", EXPORTER_PORT),
        ("rest", model::REST_PORT),
        ("pgbackrest", model::PGBACKREST_PORT),
        ("zookeeper client", model::ZOOKEEPER_PORT),
        ("zookeeper client tls", model::ZOOKEEPER_TLS_PORT),
        ("zookeeper quorum", model::ZOOKEEPER_PEER_PORTS.0),
        ("zookeeper election", model::ZOOKEEPER_PEER_PORTS.1),
    ];
    for port in defaults.hosts.iter().flat_map(|host| registry::ports(&defaults, host)) {
        assert!(
            ports.iter().any(|(_, number)| *number == port.number),
            "name port {} of {} above",
            port.number,
            port.unit
        );
    }
    check("ports", ports.map(|(service, port)| format!("{service} {port}")));
}

#[test]
fn released_secrets_keys() {
    let dir = tempfile::tempdir().unwrap();
    Secrets::load(&dir.path().join("lab.toml"), &example()).unwrap().save().unwrap();
    let text = std::fs::read_to_string(dir.path().join("lab.secrets.toml")).unwrap();
    check("pgha-install-secrets", toml::from_str::<toml::Table>(&text).unwrap().keys());
}
