//! Turns the facts of a source into the text of an inventory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::{ClusterName, NodeName};
use pgha_inventory::ADOPTED_REPLICATION_USER;
use toml::{Table, Value};

use super::discover::Found;
use super::draft::{Kind, Notes, Section};
use super::{access, delay, differences, durability, hooks, parameters, patroni};
use crate::operations::adopt::source::{Needs, Platform, ServerFacts, Survey, blockers};
use crate::operations::init::host::HostArgument;
use crate::operations::init::layout::Layout;
use crate::operations::init::text::{self, Request};

pub(super) struct Translation {
    /// A valid inventory, with the notes as comments.
    pub(super) text: String,
    pub(super) summary: String,
    pub(super) notes: Notes,
}

pub(super) fn translate(request: &Request<'_>, found: Found) -> Result<Translation, String> {
    let Found { mut servers, mut platforms, resolved, environment, mut notes } = found;
    // The layouts expect the primary on the first host.
    servers.sort_by_key(|(_, server)| server.postgres.in_recovery);
    platforms.extend(servers.iter().map(|(host, server)| (host.address.clone(), server.platform.clone())));
    let sources: Vec<HostArgument> = servers.iter().map(|(host, server)| named(host, server)).collect();
    let survey = Survey { servers: servers.into_iter().map(|(_, server)| server).collect() };
    let Some(primary) = survey.primary() else {
        return Err(format!("the source must have exactly one primary; name it with --from\n{}", notes.render("")));
    };
    let version = request.postgres.or_else(|| primary.postmaster.major.parse().ok()).unwrap_or_default();
    let layout = if request.hosts.is_empty() { Layout::of_members(&sources) } else { Layout::of(request.hosts) };
    let server_at = |host: &HostArgument| sources.iter().position(|it| it.address == host.address);
    let in_place = layout.hosts.iter().any(|host| server_at(host.argument).is_some());
    let platforms: BTreeMap<String, Platform> = layout
        .hosts
        .iter()
        .filter_map(|it| Some((it.name.clone(), platforms.get(&it.argument.address)?.clone())))
        .collect();

    let mut cluster = cluster(request, primary, &layout, version, &mut notes);
    let mut postgres = postgres(primary, version, in_place, &mut notes);
    let ipv6 = access::translate(primary, request.clients, version, in_place, &mut postgres, &mut notes);
    cluster.set_some("ipv6", ipv6.then_some(true));
    let mut text = cluster.render("[cluster]");
    text.push_str(&format!("\n{}", text::ssh(request)));
    text.push_str(&ports(request, &layout, primary, &platforms));
    if in_place && primary.patroni.as_ref().is_some_and(|it| it.plain_http) {
        text.push_str("\n# For balancers that check Patroni over plain HTTP.\n[rest]\nclear = \"checks\"\n");
    }
    postgres.set_some(
        "environment",
        environment.file.as_deref().and_then(Path::file_name).map(|it| it.display().to_string()),
    );
    text.push_str(&postgres.render("[postgres]"));
    let build = primary.platform.packages.get(&version.server_package());
    if !in_place && build.is_some_and(|build| build.contains("pgdg")) {
        text.push_str("\n# The source's packages are from apt.postgresql.org.\n[postgres.repository]\n");
    }
    let heading = "# From the primary's files, ALTER SYSTEM and command line.\n[postgres.parameters]";
    text.push_str(&parameters::translate(primary, version, &mut notes).render(heading));
    text.push_str(&slots(&survey, primary, &layout, &mut notes).render("[postgres.slots]"));
    if let Some(patroni) = &primary.patroni {
        let others = survey.servers.iter().filter_map(|server| server.patroni.as_ref());
        patroni::note_keys(others.clone(), &mut notes);
        text.push_str(
            &hooks::translate(patroni, others, in_place, &mut notes).render("# Patroni's callbacks.\n[hooks]"),
        );
    }

    let locate = |section: &mut Section, host: &HostArgument| {
        section.set("address", host.address.as_str());
        section.set_some("cluster_address", resolved.get(&host.address).map(ToString::to_string));
        let port = host.port.map(|port| Value::Integer(port.into()));
        let ssh = table([("user", host.user.clone().map(Value::String)), ("port", port)]);
        section.set_some("ssh", (!ssh.is_empty()).then_some(ssh));
    };
    for host in &layout.hosts {
        let mut section = Section::default();
        section.set("name", host.name.as_str());
        locate(&mut section, host.argument);
        section.set_list("roles", host.roles.iter().map(|role| role.as_str().to_owned()));
        let server = server_at(host.argument).map(|index| &survey.servers[index]);
        let delay = server.and_then(delay::of);
        section.set_some("delay", delay.clone());
        if let Some(member) = server.and_then(|server| server.patroni.as_ref()) {
            let others: Vec<&str> =
                layout.hosts.iter().map(|it| it.name.as_str()).filter(|it| *it != host.name).collect();
            let mut tags = patroni::tags(member, &others, &mut notes).unwrap_or_default();
            tags.retain(|tag, _| delay.is_none() || !delay::TAGS.contains(&tag));
            section.set_some("tags", (!tags.is_empty()).then_some(tags));
        }
        text.push_str(&section.render("[[hosts]]"));
    }

    let mut adopt = Section::default();
    adopt.set("system_identifier", primary.postmaster.system_identifier.to_string());
    let own_unit = if primary.platform.layout.installs_packages() { "debian" } else { "systemd" };
    adopt.set("manager", if primary.patroni.is_some() { "patroni" } else { own_unit });
    if survey.servers.iter().any(|server| server.setting("ssl") != "on") {
        adopt.set("tls", false);
        let what = "the source has no TLS, so pgha's connections to it are not encrypted";
        notes.add(Kind::Difference, what, "on an untrusted network, turn ssl on and remove adopt.tls");
    }
    text.push_str(&adopt.render("# The source. This section can be removed after `adopt --finish`.\n[adopt]"));
    for (host, server) in sources.iter().zip(&survey.servers) {
        let mut section = Section::default();
        locate(&mut section, host);
        section.set("port", i64::from(server.postmaster.port));
        section.set("data_dir", server.postmaster.data_dir.as_str());
        section.set("config_file", server.setting("config_file"));
        section.set_some("unit", server.unit());
        section.set_some("patroni_config", server.patroni.as_ref().map(|it| it.config.as_str()));
        text.push_str(&section.render("[[adopt.hosts]]"));
    }

    let cluster = pgha_inventory::parse("the translation", &text).map_err(|report| {
        format!(
            "the source and the arguments do not give a valid inventory; nothing was written\n\n{report}\n{}",
            notes.render("")
        )
    })?;
    for issue in blockers(&cluster, &survey, &platforms) {
        notes.add(Kind::Blocker, issue.what, issue.remedy);
    }
    differences::note(&survey, primary, in_place, &mut notes);
    for warning in layout.warnings() {
        notes.add(Kind::Difference, warning, "add hosts after the adoption");
    }
    let (megabytes, place) = (primary.postgres.bytes >> 20, if in_place { "in place" } else { "to new hosts" });
    let summary =
        format!("cluster {}, PostgreSQL {version}, {megabytes} MB, {place}\n\n{}", cluster.name, layout.table());
    let title = "# An inventory for `pgha-install adopt`. All keys are described in docs/reference/inventory.md.";
    Ok(Translation { text: format!("{title}\n{}{text}", notes.render("# ")), summary, notes })
}

/// A member of Patroni keeps its name.
fn named(host: &HostArgument, server: &ServerFacts) -> HostArgument {
    let own = server.patroni.as_ref().and_then(|it| NodeName::try_from(it.name.as_str()).ok()).map(String::from);
    HostArgument { name: host.name.clone().or(own), ..host.clone() }
}

fn table<'a>(entries: impl IntoIterator<Item = (&'a str, Option<Value>)>) -> Table {
    entries.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

fn cluster(
    request: &Request<'_>,
    primary: &ServerFacts,
    layout: &Layout<'_>,
    version: PgVersion,
    notes: &mut Notes,
) -> Section {
    let scope = primary.patroni.as_ref().map(|it| it.scope.as_str());
    let scope = scope.filter(|scope| ClusterName::try_from(*scope).is_ok());
    let mut section = Section::default();
    section.set("name", request.name.or(scope).unwrap_or(request.name()));
    section.set("postgres", i64::from(version.major()));
    section.set("port", i64::from(primary.postmaster.port));
    durability::translate(primary, layout.members(), &mut section, notes);
    if let Some(patroni) = &primary.patroni {
        patroni::settings(patroni, &mut section, notes);
    }
    section
}

/// `[haproxy]` and `[pooler]`, with the usual ports or the next free ones.
fn ports(
    request: &Request<'_>,
    layout: &Layout<'_>,
    primary: &ServerFacts,
    platforms: &BTreeMap<String, Platform>,
) -> String {
    let balancers = layout.balancers().filter_map(|host| platforms.get(&host.name));
    let mut taken: BTreeSet<u16> = balancers.flat_map(|platform| &platform.ports).copied().collect();
    taken.extend(layout.has_haproxy_on_members().then_some(primary.postmaster.port));
    let mut choose = |heading: &str, usual: [(&str, u16); 3]| {
        let mut section = Section::default();
        for (key, port) in usual {
            section.set_some(key, (port..u16::MAX).find(|port| taken.insert(*port)).map(i64::from));
        }
        section.render(heading)
    };
    let port = if layout.has_haproxy_on_members() { 5000 } else { 5432 };
    let haproxy = choose("[haproxy]", [("port", port), ("read_port", port + 1), ("stats_port", 7000)]);
    let haproxy = haproxy + &text::virtual_ip(request);
    let pooler = choose("[pooler]", [("port", 6432), ("read_port", 6433), ("drain_port", 6434)]);
    let prefix = if request.pooler { "" } else { "# " };
    let pooler: String = pooler.trim_start().lines().map(|line| format!("{prefix}{line}\n")).collect();
    format!("{haproxy}\n# PgBouncer beside each HAProxy. Its clients wait during the cutover.\n{pooler}")
}

fn postgres(primary: &ServerFacts, version: PgVersion, in_place: bool, notes: &mut Notes) -> Section {
    let (needs, mut section) = (Needs::of(primary, version), Section::default());
    section.set("replication_user", ADOPTED_REPLICATION_USER);
    section.set("keep_superuser_password", true);
    if !primary.postgres.md5_roles.is_empty() || primary.setting("password_encryption") == "md5" {
        section.set("md5_passwords", true);
    }
    let packages: BTreeSet<String> = needs.files.values().flatten().cloned().collect();
    section.set_list("packages", packages);
    let knows_packages = primary.platform.layout.installs_packages();
    let loose = needs.files.iter().filter(|(_, package)| knows_packages && package.is_none()).map(|(path, _)| path);
    notes.list(Kind::Untranslated, "extension files without a package", loose, "install them on every member");

    // The inventory's validation judges each entry, so that an odd one does not spoil the file.
    let accepts = |key: &str, entry: &str| {
        let host = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let text = format!("{host}\ncluster.postgres = {version}\npostgres.{key} = [{}]", Value::from(entry));
        pgha_inventory::parse(key, &text).is_ok()
    };
    let locales: Vec<String> = needs.locales.into_iter().collect();
    for (key, entries, remedy) in [
        ("locales", locales, "generate them on every member"),
        ("tablespaces", primary.postgres.tablespaces.clone(), "move them to paths of letters, digits and `/ . _ -`"),
    ] {
        let (valid, invalid): (Vec<String>, Vec<String>) = entries.into_iter().partition(|it| accepts(key, it));
        section.set_list(key, valid);
        notes.list(Kind::Untranslated, key, invalid, remedy);
    }
    // In place, the link stays, and the agent puts later WAL directories beside its target.
    match primary.postmaster.wal_dir.as_deref().filter(|_| !in_place) {
        Some(path)
            if !accepts("tablespaces", path) || pgha_inventory::unsuitable(Path::new(path), version).is_some() =>
        {
            notes.add(Kind::Untranslated, format!("the WAL directory {path}"), "choose another for postgres.wal_dir");
        }
        path => section.set_some("wal_dir", path),
    }
    section
}

/// The slots of the source's own standbys are left out: as permanent slots they would retain WAL forever.
fn slots(survey: &Survey, primary: &ServerFacts, layout: &Layout<'_>, notes: &mut Notes) -> Section {
    let members = primary.patroni.iter().flat_map(|it| &it.members).map(|it| &it.name);
    let names = members.chain(layout.hosts.iter().map(|it| &it.name));
    let internal: BTreeSet<String> = names
        .filter_map(|name| Some(NodeName::try_from(name.as_str()).ok()?.slot().to_string()))
        .chain(survey.servers.iter().map(|it| it.setting("primary_slot_name").to_owned()))
        .collect();
    let is_declared = |name: &str| {
        let lists = primary.patroni.iter().flat_map(|it| patroni::SLOT_KEYS.map(|key| it.dynamic.get(key)));
        lists.flatten().any(|slots| slots.get(name).is_some())
    };
    let (mut section, mut unused) = (Section::default(), Vec::new());
    for slot in primary.postgres.slots.iter().filter(|it| !internal.contains(&it.name) && !it.name.starts_with("_pgha"))
    {
        if slot.plugin.is_none() && !slot.active && !is_declared(&slot.name) {
            unused.push(&slot.name);
            continue;
        }
        let kind = if slot.plugin.is_some() { "logical" } else { "physical" };
        let keys = [("type", Some(kind)), ("database", slot.database.as_deref()), ("plugin", slot.plugin.as_deref())];
        section.set(&slot.name, table(keys.map(|(key, text)| (key, text.map(Value::from)))));
    }
    let remedy =
        "declare them in [postgres.slots] or drop them; if one is a stopped standby's, start it and repeat init";
    notes.list(Kind::Untranslated, "inactive physical slots", unused, remedy);
    section
}
