//! Decides whether the cluster of an inventory can adopt its source.

use std::collections::BTreeMap;
use std::path::Path;

use pgha_core::postgres::parameters::defaults;
use pgha_core::wire::site;
use pgha_inventory::model::Cluster;
use pgha_inventory::{Adoption, Role, SourceHost, unsuitable};

use super::model::{ServerFacts, Survey};
use super::needs::{Needs, locale_key};
use super::platform::Platform;

/// The remedy for a source that pgha cannot stream from.
pub(crate) const LOGICAL: &str =
    "move the data with logical replication (docs/guides/migration.md#logical-replication)";

/// Programs that could start or promote a server during the adoption.
const OTHER_MANAGERS: [&str; 4] = ["pacemakerd", "pg_autoctl", "repmgrd", "stolon-keeper"];

/// A base backup takes two WAL senders, and a temporary slot beside that of the standby leader.
const SPARE: usize = 2;

/// Something that the operator must know, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Issue {
    pub(crate) what: String,
    pub(crate) remedy: String,
}

impl Issue {
    /// Escapes control characters, so that a name from the source can neither end a comment nor steer a terminal.
    pub(crate) fn new(what: impl AsRef<str>, remedy: impl AsRef<str>) -> Self {
        let escape = |it: char| if it.is_control() { it.escape_default().to_string() } else { it.to_string() };
        Self {
            what: what.as_ref().chars().map(escape).collect(),
            remedy: remedy.as_ref().chars().map(escape).collect(),
        }
    }
}

/// Everything that prevents the adoption. `platforms` has the cluster's hosts by name; a member without one is not checked.
pub(crate) fn blockers(cluster: &Cluster, survey: &Survey, platforms: &BTreeMap<String, Platform>) -> Vec<Issue> {
    let Some(adoption) = &cluster.adopt else { return Vec::new() };
    let mut check = Check { cluster, adoption, issues: Vec::new() };
    for (source, server) in adoption.hosts.iter().zip(&survey.servers) {
        check.identity(source, server);
        check.server(server);
    }
    let Some(primary) = survey.primary() else {
        let remedy = "list the primary and its standbys in [[adopt.hosts]]";
        check.issues.push(Issue::new("the source does not have exactly one primary", remedy));
        return check.issues;
    };
    check.patroni(primary, survey);
    check.data(primary);
    // Nothing streams from a single server that is adopted in place, and it restarts with pgha's parameters.
    if !adoption.in_place || adoption.hosts.len() > 1 {
        check.replication(primary);
    }
    let needs = Needs::of(primary, cluster.version);
    for member in cluster.with(Role::Postgres) {
        if let Some(platform) = platforms.get(member.name.as_str()) {
            check.member(member.name.as_str(), platform, primary, &needs);
        }
    }
    check.issues
}

struct Check<'a> {
    cluster: &'a Cluster,
    adoption: &'a Adoption,
    issues: Vec<Issue>,
}

impl Check<'_> {
    fn block(&mut self, host: &str, what: impl AsRef<str>, remedy: impl AsRef<str>) {
        self.issues.push(Issue::new(format!("{host}: {}", what.as_ref()), remedy));
    }

    /// The value that the members will have, unless it is PostgreSQL's default.
    fn parameter(&self, name: &str) -> Option<String> {
        let own = self.cluster.parameters.iter().map(|(name, value)| (name.clone(), value.clone()));
        let stored = defaults::stored().map(|(name, value)| (name.to_owned(), value.to_owned()));
        own.chain(stored).find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Later steps stop and mask what the inventory names, so it must be what runs.
    fn identity(&mut self, source: &SourceHost, server: &ServerFacts) {
        let (host, postmaster, version) = (&server.name, &server.postmaster, self.cluster.version);
        if postmaster.major != version.to_string() {
            let what = format!("it runs PostgreSQL {}, but the inventory has {version}", postmaster.major);
            self.block(host, what, format!("set cluster.postgres to the source's version, or {LOGICAL}"));
        } else if server.platform.builds.get(&postmaster.major).is_none_or(|it| it.bin_dir != postmaster.bin_dir) {
            let what = format!(
                "PostgreSQL runs from {}, not from {}",
                postmaster.bin_dir,
                server.platform.layout.bin_dir(version)
            );
            self.block(host, what, format!("for an adoption in place, set postgres.bin_dir; or {LOGICAL}"));
        }
        if server.unit().is_none() {
            let what = "neither Patroni nor the distribution's unit runs the server as a systemd service";
            self.block(host, what, "start it with systemctl; Patroni needs a configuration file");
        }
        let config = server.patroni.as_ref().map_or("none", |patroni| patroni.config.as_str());
        for (key, found, listed) in [
            (
                "system_identifier",
                postmaster.system_identifier.to_string(),
                self.adoption.system_identifier.to_string(),
            ),
            ("port", postmaster.port.to_string(), source.port.to_string()),
            ("config_file", server.setting("config_file").to_owned(), source.config_file.clone()),
            ("unit", server.unit().unwrap_or(&source.unit).to_owned(), source.unit.clone()),
            ("patroni_config", config.to_owned(), source.patroni_config.as_deref().unwrap_or("none").to_owned()),
        ] {
            if found != listed {
                let what = format!("its {key} is {found}, but [adopt] has {listed}");
                self.block(host, what, "check that this is the right server, and correct the inventory");
            }
        }
    }

    fn server(&mut self, server: &ServerFacts) {
        let host = &server.name;
        for manager in OTHER_MANAGERS.into_iter().filter(|name| server.platform.processes.contains(*name)) {
            self.block(host, format!("{manager} could start or promote the server"), "stop and disable it");
        }
        for rule in server.postgres.hba.iter().filter(|rule| rule.is_invalid()) {
            self.block(host, format!("{} is invalid, so the server would not start again", rule.place), "correct it");
        }
        if self.adoption.in_place {
            if server.postgres.in_recovery && server.setting("recovery_min_apply_delay") != "0" {
                let remedy = "reset recovery_min_apply_delay for the cutover, after which the host's `delay` applies; or remove the host from the inventory";
                self.block(host, "it is a delayed standby", remedy);
            }
            return;
        }
        let is_local = |address: &str| ["", "localhost", "127.0.0.1", "::1"].contains(&address.trim());
        if server.setting("listen_addresses").split(',').all(is_local) {
            self.block(host, "the new hosts cannot connect to it", "set listen_addresses = '*', and restart it");
        }
        if self.adoption.tls && server.setting("ssl") != "on" {
            self.block(host, "it does not accept TLS", "turn ssl on, or set tls = false in [adopt]");
        }
        if server.setting("synchronous_standby_names").contains('*') {
            let what = "synchronous_standby_names has `*`, so a new host could become its synchronous standby";
            self.block(host, what, "name the standbys in it, and reload");
        }
    }

    fn patroni(&mut self, primary: &ServerFacts, survey: &Survey) {
        let Some(patroni) = &primary.patroni else { return };
        for member in &patroni.members {
            if !survey.servers.iter().filter_map(|it| it.patroni.as_ref()).any(|it| it.name == member.name) {
                let what = format!("Patroni could promote its member {}, which is not in [[adopt.hosts]]", member.name);
                self.block(&primary.name, what, "add it, or stop and disable its Patroni");
            }
        }
        for server in survey.servers.iter().filter(|_| self.cluster.adoption_to_new_hosts().is_some()) {
            let mut keys = server.patroni.iter().flat_map(|it| &it.keys);
            if let Some(key) = keys.find(|key| key.rsplit('.').next() == Some("hba_file")) {
                let what = format!("Patroni's {key} would drop the rules for the new hosts when its role changes");
                self.block(&server.name, what, "use pg_hba_primary and pg_hba_replica instead");
            }
        }
        if patroni.keys.iter().any(|key| key == "citus") {
            self.block(&primary.name, "it is part of a Citus cluster, which pgha does not manage", LOGICAL);
        }
    }

    fn data(&mut self, primary: &ServerFacts) {
        let (host, postgres, cluster) = (&primary.name, &primary.postgres, self.cluster);
        if postgres.bootstrap_superuser != "postgres" {
            let what = format!("the superuser that initdb created is {}, not postgres", postgres.bootstrap_superuser);
            self.block(host, what, format!("rename that role, or {LOGICAL}"));
        }
        for path in postgres.tablespaces.iter().map(Path::new) {
            let what = format!("the tablespace in {}", path.display());
            if path.starts_with(&primary.postmaster.data_dir) {
                self.block(host, format!("{what} is inside the data directory"), "move it out");
            } else if let Some((why, help)) = unsuitable(path, cluster.version) {
                self.block(host, format!("{what} {why}"), format!("move it; {help}"));
            } else if !cluster.tablespaces.iter().any(|listed| path == Path::new(listed)) {
                self.block(host, format!("{what} is not in the inventory"), "add it to postgres.tablespaces");
            }
        }
        if !postgres.md5_roles.is_empty() && !cluster.logins.md5_passwords {
            let what = format!("roles with MD5 passwords could not log in: {}", postgres.md5_roles.join(", "));
            self.block(host, what, "set md5_passwords = true in [postgres]");
        }
        let is_logical = self.parameter("wal_level").is_some_and(|level| level.eq_ignore_ascii_case("logical"));
        for slot in postgres.slots.iter().filter(|slot| slot.plugin.is_some()) {
            if !is_logical || !cluster.slots.keys().any(|name| name.as_str() == slot.name) {
                let remedy = "declare it in [postgres.slots] and set wal_level = \"logical\", or drop it";
                self.block(host, format!("the logical slot {} would be lost", slot.name), remedy);
            }
        }
    }

    fn replication(&mut self, primary: &ServerFacts) {
        let (host, postgres, cluster) = (&primary.name, &primary.postgres, self.cluster);
        if primary.setting("wal_level") == "minimal" {
            self.block(host, "wal_level is minimal", "set wal_level = replica, and restart it");
        }
        if primary.setting("data_checksums") != "on" && primary.setting("wal_log_hints") != "on" {
            let what = "it has neither data checksums nor wal_log_hints, one of which pg_rewind needs";
            self.block(host, what, "set wal_log_hints = on, and restart it");
        }
        if primary.setting("full_page_writes") != "on" {
            self.block(host, "full_page_writes is off, so its standbys cannot be cloned", "turn it on, and reload");
        }
        // What an earlier run has taken counts as free.
        let senders = postgres.senders.iter().filter(|it| Some(&it.user) != cluster.logins.replication_user.as_ref());
        let slots = postgres.slots.iter().filter(|it| it.name != site::slot().as_str());
        for (name, used) in [("max_wal_senders", senders.count()), ("max_replication_slots", slots.count())] {
            let (limit, needed) = (primary.setting(name), used + SPARE);
            if limit.parse::<usize>().is_ok_and(|limit| limit < needed) {
                let what = format!("{name} is {limit}, with {used} in use");
                self.block(host, what, format!("raise it to at least {needed}, and restart it"));
            }
        }
        for (name, default) in self.cluster.version.standby_minimum_defaults() {
            let (found, own) = (primary.setting(name), self.parameter(name).unwrap_or_else(|| default.to_string()));
            if found != own {
                let what = format!("{name} is {found}, but {own} in the cluster, so one could not follow the other");
                self.block(
                    host,
                    what,
                    format!("keep {name} = {found} in [postgres.parameters] until `adopt --finish`"),
                );
            }
        }
    }

    /// Whether a member can read the primary's files.
    fn member(&mut self, host: &str, platform: &Platform, primary: &ServerFacts, needs: &Needs) {
        let (source, cluster) = (&primary.platform, self.cluster);
        let remedy = format!("use hosts with {} on {}, or {LOGICAL}", source.release, source.machine);
        if platform.machine != source.machine {
            let what = format!("its architecture is {}, but the source's is {}", platform.machine, source.machine);
            self.block(host, what, &remedy);
        }
        if platform.glibc != source.glibc && !(cluster.mixed_glibc && needs.locales.is_empty()) {
            let what = format!("it has {}, but the source has {}: collations may differ", platform.glibc, source.glibc);
            self.block(host, what, &remedy);
        }
        let major = &primary.postmaster.major;
        let has_same_icu = match (platform.builds.get(major), source.builds.get(major)) {
            (Some(own), Some(other)) => own.icu == other.icu,
            // Until PostgreSQL is installed, the release tells.
            _ => platform.release == source.release,
        };
        if needs.uses_icu && !has_same_icu {
            self.block(host, "its ICU differs from the source's, which has ICU collations in use", &remedy);
        }
        for locale in &needs.locales {
            if !cluster.locales.iter().chain(&platform.locales).any(|it| locale_key(it) == locale_key(locale)) {
                let remedy = "add it to postgres.locales, or generate it on the host";
                self.block(host, format!("the locale {locale} is missing"), remedy);
            }
        }
        // A file that the source lacks too, or keeps in another directory, cannot be compared.
        for (path, package) in needs.files.iter().filter(|(path, _)| source.files.contains_key(*path)) {
            let (from, to, version) = (&source.layout, &platform.layout, cluster.version);
            let path = path.replace(&from.library_dir(version), &to.library_dir(version));
            let path = path.replace(&from.extension_dir(version), &to.extension_dir(version));
            let remedy = match package {
                _ if platform.files.contains_key(&path) => continue,
                _ if !to.installs_packages() || !from.installs_packages() => {
                    "install its package on the host".to_owned()
                }
                Some(package) if cluster.packages.contains(package) => continue,
                Some(package) => format!("add {package} to postgres.packages"),
                None => "install the extension on the host; on the source it belongs to no package".to_owned(),
            };
            self.block(host, format!("{path} is missing"), remedy);
        }
    }
}
