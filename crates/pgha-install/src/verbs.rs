//! What each verb does: one run, or several of them, and what becomes of the inventory.

use pgha_install::credentials::pki::Rotation;
use pgha_install::credentials::secrets::Renewal;
use pgha_install::engine::outcome::Outcome;
use pgha_install::inventory::edit::{self, Successor};
use pgha_install::inventory::model::{Host, Leaving};
use pgha_install::inventory::{self, Role};
use pgha_install::output::Reporter;
use pgha_install::output::event::Event;
use pgha_install::roles::Blueprint;
use toml_edit::TomlError;

use crate::cli::{Cli, Verb};
use crate::session::{Early, FAILED, HostState, USAGE, blueprint, follow_keys, load, look_at, prepare, read, start};

/// Does it.
pub(crate) fn play(cli: &Cli) -> Result<Outcome, Early> {
    match &cli.verb {
        None | Some(Verb::Check { .. } | Verb::Status { .. }) => start(cli, &prepare(cli)?),
        Some(Verb::Restart { .. } | Verb::Reboot { .. } | Verb::Upgrade { .. }) => {
            let blueprint = prepare(cli)?;
            let hosts = cli.maintenance().map(|maintenance| maintenance.hosts).unwrap_or_default();
            hosts.iter().try_for_each(|name| known(&blueprint.cluster.hosts, name).map(drop))?;
            start(cli, &blueprint)
        }
        Some(Verb::Rotate { host_keys: true, .. }) => host_keys(cli),
        Some(Verb::Rotate { announce, passwords, role, .. }) => {
            let mut renewals = Vec::new();
            if *passwords {
                renewals.extend([Renewal::Members, Renewal::Ensemble]);
            }
            if !role.is_empty() {
                renewals.push(Renewal::Owners(role.clone()));
            }
            if renewals.is_empty() { rotate(cli, *announce) } else { renew(cli, &renewals) }
        }
        Some(Verb::Remove { hosts, with_data, .. }) => {
            let text = read(cli)?;
            remove(cli, &text, &text, hosts, *with_data)
        }
        Some(Verb::Replace { old, new, address, cluster_address, .. }) => {
            let (address, cluster_address) = (address.clone(), cluster_address.clone());
            replace(cli, old, &Successor { name: new.clone(), address, cluster_address })
        }
        Some(Verb::Destroy { with_data, .. }) => destroy(cli, *with_data),
    }
}

/// Lets hosts leave the cluster of `text`. What the inventory was before all that is `first`.
fn remove(cli: &Cli, first: &str, text: &str, names: &[String], with_data: bool) -> Result<Outcome, Early> {
    let before = load(cli, text)?;
    names.iter().try_for_each(|name| known(&before.hosts, name).map(drop))?;
    let leave = |text: &str| edit::without(text, names);
    let after = load(cli, &leave(text).map_err(|error| broken(&error))?).map_err(|error| Early {
        message: format!(
            "error: the inventory is invalid without {}. Move the host's roles to other hosts first, or `replace` it:\n{}",
            names.join(", "),
            error.message
        ),
        ..error
    })?;
    let leaving = Leaving::of(&before, names, with_data);
    let end = start(cli, &blueprint(cli, after, leaving)?)?;
    keep(cli, end, first, leave)?;
    Ok(end)
}

/// Puts a host in the place of another. One that is in use goes when its successor is there.
fn replace(cli: &Cli, old: &str, new: &Successor) -> Result<Outcome, Early> {
    let wrong = |message: String| Early { code: USAGE, message: format!("error: {message}") };
    let text = read(cli)?;
    let before = load(cli, &text)?;
    let former = known(&before.hosts, old)?;
    let is_same = old == new.name;
    if let Some(successor) = before.hosts.iter().find(|host| host.name.as_str() == new.name && !is_same) {
        // A run may have been broken off between the two.
        let shared = former.roles.iter().all(|role| [Role::Postgres, Role::Haproxy].contains(role));
        if shared && former.roles.is_subset(&successor.roles) {
            return remove(cli, &text, &text, &[old.to_owned()], false);
        }
        return Err(wrong(format!(
            "{} is already in the inventory: assign it the roles of {old} there, and run `pgha-install`",
            new.name
        )));
    }
    if former.cluster_address != former.address && new.cluster_address.is_none() {
        return Err(wrong(format!(
            "{old} has a `cluster_address`: pass --cluster-address with the address at which the other hosts reach {}",
            new.name
        )));
    }
    let state = look_at(cli, &before, former)?;
    if is_same && state != HostState::Unreachable {
        let address = &former.address;
        return Err(wrong(format!(
            "{old} is still reachable at {address}: power it off, or give the new host another name"
        )));
    }
    let after = load(cli, &edit::replaced(&text, old, new).map_err(|error| broken(&error))?)?;
    let successor = known(&after.hosts, &new.name)?;
    if look_at(cli, &after, successor)? == HostState::Unreachable {
        return Err(wrong(format!("{} is unreachable at {}: nothing was changed", successor.name, successor.address)));
    }
    if former.has(Role::Archive) {
        let text =
            format!("{} starts with a full backup; earlier backups stay in /var/lib/pgbackrest on {old}", new.name);
        Reporter::new(cli.json, &[]).say(&Event::Remark { text });
    }
    if state == HostState::InUse {
        let join = |text: &str| edit::joined(text, old, new);
        let both = join(&text).map_err(|error| broken(&error))?;
        let end = start(cli, &blueprint(cli, load(cli, &both)?, Leaving::default())?)?;
        keep(cli, end, &text, join)?;
        let goes_on = is_done(end) || matches!(end, Outcome::Planned(_));
        return if goes_on { remove(cli, &text, &both, &[old.to_owned()], false) } else { Ok(end) };
    }
    let names = if is_same { Vec::new() } else { vec![old.to_owned()] };
    let end = start(cli, &blueprint(cli, after, Leaving::of(&before, &names, false))?)?;
    keep(cli, end, &text, |text| edit::replaced(text, old, new))?;
    Ok(end)
}

/// Whether a run has done all that it could.
fn is_done(end: Outcome) -> bool {
    matches!(end, Outcome::Done(_) | Outcome::Partly)
}

/// Lets all hosts leave.
fn destroy(cli: &Cli, with_data: bool) -> Result<Outcome, Early> {
    let mut cluster = load(cli, &read(cli)?)?;
    let names: Vec<String> = cluster.hosts.iter().map(|host| host.name.to_string()).collect();
    let leaving = Leaving::of(&cluster, &names, with_data);
    cluster.hosts.clear();
    start(cli, &blueprint(cli, cluster, leaving)?)
}

fn known<'a>(hosts: &'a [Host], name: &str) -> Result<&'a Host, Early> {
    hosts.iter().find(|host| host.name.as_str() == name).ok_or_else(|| {
        let names = hosts.iter().map(|host| host.name.as_str()).collect::<Vec<_>>().join(", ");
        Early { code: USAGE, message: format!("error: the inventory has no host {name}; it has {names}") }
    })
}

fn broken(error: &dyn std::error::Error) -> Early {
    Early { code: USAGE, message: format!("error: cannot update the inventory: {error}") }
}

/// After a run that has done it the inventory says so, too; the file of before stays beside it. Somebody may have changed that meanwhile.
fn keep(cli: &Cli, end: Outcome, before: &str, edit: impl Fn(&str) -> Result<String, TomlError>) -> Result<(), Early> {
    if !is_done(end) {
        return Ok(());
    }
    let path = cli.inventory();
    let after = edit(&read(cli)?).map_err(|error| broken(&error))?;
    let old = inventory::put(path, before, &after).map_err(|error| Early {
        code: FAILED,
        message: format!("error: cannot update {} ({error}); replace its contents with:\n{after}", path.display()),
    })?;
    let text = format!("updated the hosts in {}; the previous version is saved as {}", path.display(), old.display());
    Reporter::new(cli.json, &[]).say(&Event::Remark { text });
    Ok(())
}

/// Brings the hosts up to date, and then to each step of the way to another authority; to the end of one that was begun before.
fn rotate(cli: &Cli, announces: bool) -> Result<Outcome, Early> {
    loop {
        let blueprint = prepare(cli)?;
        let end = start(cli, &blueprint)?;
        let step = blueprint.pki.rotation();
        if !matches!(end, Outcome::Done(_)) || (announces && step == Rotation::Announced) {
            return Ok(end);
        }
        let gone_on = blueprint.pki.rotate(&blueprint.cluster);
        gone_on.map_err(|error| Early { code: FAILED, message: format!("error: {error}") })?;
        if step == Rotation::Ending {
            return Ok(end);
        }
    }
}

/// Has the file of known host keys follow the keys that hosts have.
fn host_keys(cli: &Cli) -> Result<Outcome, Early> {
    let cluster = load(cli, &read(cli)?)?;
    let reporter = Reporter::new(cli.json, &[]);
    let (mut changes, mut failed) = (0, 0);
    for host in &cluster.hosts {
        let text = match follow_keys(cli, &cluster, host)? {
            Ok(record) if record.is_news() => {
                changes += 1;
                let added = match record.added.len() {
                    0 => String::new(),
                    _ => format!("; new: {}", record.fingerprints()),
                };
                format!("{}: host keys removed: {}{added}", host.name, record.removed)
            }
            Ok(_) => format!("{}: the recorded host keys are up to date", host.name),
            Err(error) => {
                failed += 1;
                format!("{}: {error}; its recorded host keys are unchanged", host.name)
            }
        };
        reporter.say(&Event::Remark { text });
    }
    Ok(match (failed, changes) {
        (0, _) if cli.plan => Outcome::Planned(changes),
        (0, _) => Outcome::Done(changes),
        (_, 0) => Outcome::Failed,
        _ => Outcome::SomeFailed,
    })
}

/// Brings the hosts up to date, and then to other passwords.
fn renew(cli: &Cli, renewals: &[Renewal]) -> Result<Outcome, Early> {
    let blueprint = prepare(cli)?;
    let owners = blueprint.cluster.owners();
    let named = renewals.iter().flat_map(|renewal| match renewal {
        Renewal::Owners(named) => named.as_slice(),
        _ => &[],
    });
    if let Some(unknown) = named.into_iter().find(|name| !owners.contains(name.as_str())) {
        let known = owners.into_iter().collect::<Vec<_>>().join(", ");
        let message = format!("error: {unknown} does not own a database in the inventory; the owners are: {known}");
        return Err(Early { code: USAGE, message });
    }
    let mut end = start(cli, &blueprint)?;
    for renewal in renewals {
        if !matches!(end, Outcome::Done(_) | Outcome::Planned(_)) {
            break;
        }
        // What the last run has kept of them counts.
        let blueprint = prepare(cli)?;
        let secrets = blueprint.secrets.renewed(renewal);
        end = start(cli, &Blueprint { secrets, ..blueprint })?;
    }
    Ok(end)
}
