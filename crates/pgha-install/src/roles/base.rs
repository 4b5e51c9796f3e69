//! What every host of a cluster gets.

use super::blueprint::HostContext;
use super::installed::{SERVER, UNIT};
use super::postgres::PGHACTL;
use super::steps::StepBuilder;
use super::{haproxy, pgbackrest};
use crate::resource::{Directory, File};

/// Adds it.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) {
    steps.packages(&["curl"]);
    steps.first(Directory::new("/etc/pgha", 0o755, "root", "root"));
    steps.first(Directory::new("/var/lib/pgha-install", 0o755, "root", "root"));
    steps.first(Directory::new("/etc/needrestart/conf.d", 0o755, "root", "root"));
    steps.file(File::public(
        "/etc/needrestart/conf.d/50-pgha.conf",
        include_str!("../../../../units/needrestart/conf.d/50-pgha.conf"),
    ));
    if !context.cluster.operators.is_empty() {
        steps.packages(&["sudo"]);
        steps.file(
            File::public("/etc/sudoers.d/pgha", sudoers(&context.cluster.operators))
                .owned(0o440, "root", "root")
                .checked_by("visudo -cqf \"$new\""),
        );
    }
}

/// What operators may do: look, move the primary, restart what pgha runs.
fn sudoers(operators: &[String]) -> String {
    let units = [UNIT, "pgha-guard.service", SERVER, pgbackrest::UNIT, haproxy::UNIT];
    let verbs = ["restart", "reload", "start", "stop"];
    let systemctl =
        units.iter().flat_map(|unit| verbs.iter().map(move |verb| format!("/usr/bin/systemctl {verb} {unit}")));
    // A pager would be a way to everything else.
    let journal = units.iter().map(|unit| format!("/usr/bin/journalctl --no-pager -u {unit}"));
    let backup = "/usr/bin/systemctl start pgha-backup".to_owned();
    let commands: Vec<String> = [PGHACTL.to_owned(), backup].into_iter().chain(systemctl).chain(journal).collect();
    // Unquoted, `ALL` would be everyone, `ALICE` an alias and `10.0.0.1` a syntax error.
    let is_plain = |name: &str| name.starts_with(|first: char| first.is_ascii_lowercase() || "%_".contains(first));
    let quoted = |name: &String| if is_plain(name) { name.clone() } else { format!("\"{name}\"") };
    let operators: Vec<String> = operators.iter().map(quoted).collect();
    format!(
        "# Managed by pgha-install: changes made here are undone by its next run.\nCmnd_Alias PGHA = {}\n{} ALL = (root) NOPASSWD: PGHA\n",
        commands.join(", \\\n    "),
        operators.join(", ")
    )
}
