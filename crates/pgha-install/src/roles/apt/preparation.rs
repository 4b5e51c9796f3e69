//! What Debian's packages need before and after their installation. A host without apt gets none of it.

use pgha_inventory::model::Host;
use pgha_inventory::platform::package::{EXPORTER, LEGACY_TIME_ZONES};

use crate::host::facts::Facts;
use crate::resource::{Command, Directory, File};
use crate::roles::blueprint::HostContext;
use crate::roles::steps::StepBuilder;

pub(super) const UNATTENDED_UPGRADES: &str = "/etc/apt/apt.conf.d/52pgha-unattended-upgrades";

/// Whether the resource with this ID installs packages, or must precede that.
pub(crate) fn installs_packages(id: &str) -> bool {
    let paths = [" /etc/apt/", " /etc/pgha/repository.", " /etc/postgresql-common/"];
    // During a major upgrade, that file protects the old version until the members run the new one.
    ["prerequisites", "packages"].contains(&id)
        || id.strip_prefix("mask ").and_then(|unit| unit.strip_suffix(".service")) == Some(EXPORTER)
        || (paths.iter().any(|path| id.contains(path)) && !id.ends_with(UNATTENDED_UPGRADES))
}

/// Whether the host lacks this optional package, and the run can install it.
pub(in crate::roles) fn is_offered(host: &Host, facts: &Facts, package: &str) -> bool {
    // A host's own lists say nothing about its package directory.
    let is_offer_known = host.package_directory.is_none() || facts.sources.is_some();
    facts.missing_optional.contains(package) && is_offer_known && facts.candidates.contains_key(package)
}

pub(in crate::roles) fn for_every_host(context: &HostContext<'_>, steps: &mut StepBuilder) {
    if !context.host.platform().installs_packages() {
        return;
    }
    steps.first(Directory::new("/etc/needrestart/conf.d", 0o755, "root", "root"));
    steps.file(File::public(
        "/etc/needrestart/conf.d/50-pgha.conf",
        include_str!("../../../../../units/needrestart/conf.d/50-pgha.conf"),
    ));
}

pub(in crate::roles) fn for_java(context: &HostContext<'_>, steps: &mut StepBuilder) {
    if !context.host.platform().installs_packages() {
        return;
    }
    // Images without manual pages lack it, and the Java package cannot be configured then (Debian bug 863199).
    steps.first(Directory::new("/usr/share/man/man1", 0o755, "root", "root"));
}

/// `is_source`: the host has the source of an adoption. `is_running`: its member's PostgreSQL runs.
pub(in crate::roles) fn for_postgres(
    context: &HostContext<'_>,
    is_source: bool,
    is_running: bool,
    steps: &mut StepBuilder,
) {
    if !context.host.platform().installs_packages() {
        return;
    }
    if is_offered(context.host, context.facts, LEGACY_TIME_ZONES) {
        steps.packages(&[LEGACY_TIME_ZONES]);
    }
    // Otherwise the package would create a cluster of its own.
    steps.first(Directory::new("/etc/postgresql-common/createcluster.d", 0o755, "root", "root"));
    steps.first(File::public(
        "/etc/postgresql-common/createcluster.d/pgha.conf",
        include_str!("../../../../../units/postgresql-common/createcluster.d/pgha.conf"),
    ));
    // locale-gen first removes all locales, and the source's new sessions would fail meanwhile.
    let option = if is_source { "--keep-existing " } else { "" };
    locales(&context.cluster.locales, option, is_running, context.facts, steps);
}

fn locales(wanted: &[String], option: &str, is_running: bool, facts: &Facts, steps: &mut StepBuilder) {
    // A modifier follows the character set in the locale's name, but not in the second column: `de_DE.ISO-8859-15@euro`.
    // `locale -a` prints `utf8`, which is not the name of a character map.
    let set = |locale: &str| {
        let set = locale.split(['.', '@']).nth(1).filter(|set| !set.eq_ignore_ascii_case("utf8"));
        set.unwrap_or("UTF-8").to_ascii_uppercase()
    };
    let lines: Vec<String> = wanted.iter().map(|locale| format!("'{locale} {}'", set(locale))).collect();
    // The spelling of `locale -a`.
    let names: Vec<String> = wanted.iter().map(|locale| locale.to_ascii_lowercase().replace('-', "")).collect();
    // A running postmaster keeps the previous locale archive mapped, but its backends do find a locale in a directory.
    let is_unseen = |(_, name): &(&String, &String)| is_running && !facts.locales.contains(*name);
    let in_directory = |(locale, _): (&String, _)| {
        let language = locale.split('.').next().unwrap_or_default();
        let modifier = locale.find('@').map_or("", |start| &locale[start..]);
        format!("; localedef --no-archive -i {language}{modifier} -f {} {locale}", set(locale))
    };
    let directories: String = wanted.iter().zip(&names).filter(is_unseen).map(in_directory).collect();
    steps.user(Command::new(
        "locale",
        format!("generate the locales {}", wanted.join(", ")),
        format!(
            "set -eu; for line in {}; do grep -qxF \"$line\" /etc/locale.gen 2>/dev/null || echo \"$line\" >>/etc/locale.gen; \
             done; locale-gen {option}{}{directories}",
            lines.join(" "),
            wanted.join(" ")
        ),
        move |facts, _before| names.iter().any(|name| !facts.locales.contains(name)),
    ));
}
