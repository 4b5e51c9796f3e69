//! Everything before the first cutover: `init --from`, refusals, and `adopt` beside the serving source.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::release;
use toml::{Table, Value};

use super::case::{DEBIAN, Scene};
use super::clients::{Clients, Errors};
use super::health::{SLOT, Side, await_both, await_side, check_contents, get, primary, same};
use super::inventory::{self, INVENTORY};
use crate::sites::health::await_result;
use crate::steps::{record, refused, run};

const FILES: &str = "{ find /etc /var/lib/dpkg/status /var/lib/postgresql/15/*/*.conf -type f -exec md5sum {} +
    find /etc -type l -printf '%p %l\\n'; ls -d /var/lib/postgresql/15/*; } 2> /dev/null | sort";
const STARTED: &str = "SELECT pg_postmaster_start_time();";
const OBJECTS: &str = "SELECT r FROM pg_authid r ORDER BY oid; SELECT slot_name FROM pg_replication_slots ORDER BY 1;";

/// The later sections use the inventory as it is written, with transaction pooling.
pub(crate) fn init(scene: &Scene<'_>) -> Result<String> {
    let case = scene.case;
    let source = scene.host(await_side(scene, Side::Source)?)?.address();
    let mut arguments = format!("--from {source} --pooler");
    if !case.is_in_place() {
        for member in case.members {
            arguments += &format!(" {}", scene.host(member)?.address());
        }
    }
    without_changes(scene, || {
        let output = inventory::init(scene, &arguments)?;
        let text = fs::read_to_string(scene.controller.file(INVENTORY))?;
        record(scene.controller, &format!("cat {INVENTORY}"), &text)?;
        let trusting = text.replace("\n[pooler]\n", "\n[pooler]\nroles_trust_each_other = true\n");
        ensure!(trusting != text, "the inventory has no pooler:\n{text}");
        fs::write(scene.controller.file(INVENTORY), trusting)?;
        ensure!(!text.contains("-secret") && !output.contains("-secret"), "a password has leaked:\n{output}\n{text}");
        let inventory: Table = text.parse()?;
        let hosts = inventory.get("adopt").and_then(|adopt| adopt.get("hosts")?.as_array());
        ensure!(hosts.map(Vec::len) == Some(case.sources.len()), "[adopt] does not list {:?}", case.sources);
        run(scene.controller, &format!("adopt {INVENTORY} --plan")).map(drop)
    })?;
    Ok("init and --plan have changed no host".to_owned())
}

pub(crate) fn refusals(scene: &Scene<'_>) -> Result<String> {
    let text = fs::read_to_string(scene.controller.file(INVENTORY))?;
    let mut mistakes = vec![
        ("adopt", "system_identifier", Value::from("7000000000000000001"), "7000000000000000001"),
        ("cluster", "postgres", Value::from(16), "version"),
    ];
    if !scene.case.is_in_place() {
        mistakes.push(("postgres", "hba", Value::from(vec!["host all all 0.0.0.0/0 md5"]), "login:wider:postgres"));
    }
    without_changes(scene, || {
        for (section, key, value, reason) in mistakes {
            let mut inventory: Table = text.parse()?;
            *inventory.get_mut(section).and_then(|it| it.get_mut(key)).with_context(|| format!("no {key}"))? = value;
            fs::write(scene.controller.file("mistaken.toml"), inventory.to_string())?;
            refused(scene.controller, "adopt mistaken.toml --yes", reason)?;
            refused(scene.controller, "adopt mistaken.toml --cutover --yes", reason)?;
        }
        refused(scene.controller, &format!("{INVENTORY} --yes"), "pgha-install adopt")?;
        refused(scene.controller, &format!("adopt {INVENTORY} --finish --yes"), "--cutover")
    })?;
    Ok("a mistaken inventory, a plain apply and an early --finish change no host".to_owned())
}

/// The source's own clients notice nothing.
pub(crate) fn adopt(scene: &Scene<'_>) -> Result<String> {
    let leader = await_side(scene, Side::Source)?;
    let started = scene.sql(leader, STARTED)?;
    let clients = Clients::direct(scene, Errors::Forbidden)?;
    if scene.case.dcs.is_some() {
        // Patroni restarts a standby whose copy of the slot it cannot advance, and `adopt` refuses a stopped server.
        let end = scene.sql(leader, "SELECT pg_current_wal_lsn()")?;
        let is_advanced = format!("{SLOT} AND confirmed_flush_lsn > '{end}'");
        scene.case.sources.iter().try_for_each(|host| await_result(&scene.direct(host)?, &is_advanced, "1"))?;
    }
    let output = run(scene.controller, &format!("adopt {INVENTORY} --yes"))?;
    ensure!(output.contains("verified: no difference in behavior"), "an ordinary source has differences:\n{output}");
    if scene.case == DEBIAN {
        stop_for_a_difference(scene, leader)?;
    }
    await_both(scene, Side::Source)?;
    ensure!(scene.sql(leader, STARTED)? == started, "the source was restarted");
    check_contents(scene)?;
    Ok(format!("write gap {:.2?}; {}", clients.lap()?, clients.finish()?))
}

/// The new hosts do not get what `ALTER SYSTEM` sets after their clone.
fn stop_for_a_difference(scene: &Scene<'_>, leader: &str) -> Result<()> {
    const ACCEPT: &str = "--accept parameter:lock_timeout";
    scene.sql(leader, "ALTER SYSTEM SET lock_timeout = '1h'; SELECT pg_reload_conf();")?;
    refused(scene.controller, &Side::Pgha.command(), ACCEPT)?;
    let plan = run(scene.controller, &format!("adopt {INVENTORY} --cutover --plan {ACCEPT}"))?;
    ensure!(plan.contains("1 difference in behavior accepted") && !plan.contains("would stop"), "{plan}");
    scene.sql(leader, "ALTER SYSTEM RESET lock_timeout; SELECT pg_reload_conf();").map(drop)
}

/// The same side serves afterwards. On kept hosts, this rolls out new binaries.
pub(crate) fn plain_apply(scene: &Scene<'_>) -> Result<String> {
    let (_, side) = primary(scene)?;
    let apply = format!("{INVENTORY} --yes");
    if scene.case.is_in_place() && side == Side::Source {
        refused(scene.controller, &apply, "pgha-install adopt")?;
    } else {
        run(scene.controller, &apply)?;
    }
    await_both(scene, side)?;
    Ok(format!("{side:?} still serves after a plain apply"))
}

/// No host's configuration or packages may change during `work`, nor the source's roles, slots and dynamic configuration.
fn without_changes(scene: &Scene<'_>, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let snapshot = |name: &'static str| -> Result<String> {
        let mut state = scene.host(name)?.run(&release::current().adapt(FILES))?;
        if name == scene.case.sources[0] {
            state += &scene.sql(name, &format!("{STARTED} {OBJECTS}"))?;
            if scene.case.dcs.is_some() {
                state += &format!("\n{}", get(scene, name, "/config")?);
            }
        }
        Ok(state)
    };
    let names = scene.case.servers();
    let before = names.iter().copied().map(snapshot).collect::<Result<Vec<_>>>()?;
    work()?;
    for (name, before) in names.into_iter().zip(before) {
        same(&before, &snapshot(name)?).with_context(|| format!("{name} has changed"))?;
    }
    Ok(())
}
