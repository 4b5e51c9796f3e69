//! Translates Patroni's callbacks into `[hooks]`.

use pgha_commands::adopt::survey::Patroni;
use pgha_core::config::HookAction;

use super::draft::{Kind, Notes, Section};

/// `others` are the other members, whose callbacks may differ.
pub(super) fn translate<'a>(
    patroni: &Patroni,
    others: impl Iterator<Item = &'a Patroni>,
    in_place: bool,
    notes: &mut Notes,
) -> Section {
    let (mut section, mut is_used) = (Section::default(), false);
    for (action, command) in HookAction::ALL.iter().filter_map(|it| Some((it, patroni.callbacks.get(it.as_str())?))) {
        match command.as_deref().ok_or("its command may contain a secret").and_then(on_hosts) {
            Ok(command) => {
                section.set(action.as_str(), command);
                is_used = true;
            }
            Err(why) => {
                let remedy = format!("put it into a script beside the inventory, and name that in hooks.{action}");
                notes.add(Kind::Untranslated, format!("callback {action}: {why}"), remedy);
            }
        }
    }
    let differing = others.filter(|other| other.callbacks != patroni.callbacks).map(|other| &other.name);
    let remedy = "all members get the same hooks; a script can tell them apart by PGHA_MEMBER";
    notes.list(Kind::Untranslated, "callbacks that differ from the primary's, on", differing, remedy);
    if !is_used {
        return section;
    }
    let major = patroni.version.split('.').next().and_then(|major| major.parse::<u32>().ok());
    section.set_some("primary_role", major.is_some_and(|major| major < 4).then_some("master"));
    let what = "callbacks become hooks, with a timeout of 60s and without the environment of Patroni's unit";
    notes.add(Kind::Difference, what, "compare the scripts with docs/guides/configuration.md#hooks");
    if !in_place {
        let remedy = "copy them beside the inventory and use relative paths; recreate the sudoers rules that they need";
        notes.add(Kind::Untranslated, "the scripts of [hooks] are not copied to the new hosts", remedy);
        let what = "hooks also run before the cutover, as `standby_leader` or `replica`";
        notes.add(Kind::Difference, what, "check that the scripts then leave the source's address or DNS name alone");
    }
    section
}

/// Patroni searches `PATH` for a bare name, which in the inventory would be a file beside it.
fn on_hosts(command: &str) -> Result<String, &'static str> {
    let program = shlex::split(command).and_then(|words| words.into_iter().next()).unwrap_or_default();
    let command = match program.find('/') {
        Some(0) => command.to_owned(),
        None if !program.is_empty() => format!("/usr/bin/env {command}"),
        _ => return Err("its program has no absolute path"),
    };
    let host = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
    let text = format!("{host}\nhooks.on_start = {}", toml::Value::from(command.as_str()));
    pgha_inventory::parse("hooks", &text).map(|_| command).map_err(|_| "the inventory cannot express it")
}
