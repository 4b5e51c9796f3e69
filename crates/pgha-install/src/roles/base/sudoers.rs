//! Lets the inventory's `operators` run `pghactl`, read the journals and control the roles' units with sudo.

use pgha_inventory::model::Cluster;

use crate::resource::File;
use crate::roles::postgres::names::{AGENT_BINARY, PGHACTL};
use crate::roles::registry;
use crate::roles::steps::StepBuilder;

pub(super) fn add(cluster: &Cluster, steps: &mut StepBuilder) {
    if cluster.operators.is_empty() {
        return;
    }
    steps.packages(&["sudo"]);
    let file = File::public("/etc/sudoers.d/pgha", sudoers(&cluster.operators));
    steps.file(file.owned(0o440, "root", "root").checked_by("visudo -cqf \"$new\""));
}

/// The commands that operators may run as root.
pub fn operator_commands() -> Vec<String> {
    let units: Vec<&str> =
        registry::services().filter(|service| service.managed.is_none()).map(|service| service.unit).collect();
    let verbs = ["restart", "reload", "start", "stop"];
    let systemctl =
        units.iter().flat_map(|unit| verbs.iter().map(move |verb| format!("/usr/bin/systemctl {verb} {unit}")));
    // A pager could start a root shell.
    let journal = units.iter().map(|unit| format!("/usr/bin/journalctl --no-pager -u {unit}"));
    let backup = "/usr/bin/systemctl start pgha-backup".to_owned();
    let logs = ["logs", "logs *"].map(|arguments| format!("{AGENT_BINARY} {arguments}"));
    [PGHACTL.to_owned(), backup].into_iter().chain(logs).chain(systemctl).chain(journal).collect()
}

fn sudoers(operators: &[String]) -> String {
    // Unquoted, `ALL` would be everyone, `ALICE` an alias and `10.0.0.1` a syntax error.
    let is_plain = |name: &str| name.starts_with(|first: char| first.is_ascii_lowercase() || "%_".contains(first));
    let quoted = |name: &String| if is_plain(name) { name.clone() } else { format!("\"{name}\"") };
    let operators: Vec<String> = operators.iter().map(quoted).collect();
    format!(
        "# Managed by pgha-install: changes made here are undone by its next run.\nCmnd_Alias PGHA = {}\n{} ALL = (root) NOPASSWD: PGHA\n",
        operator_commands().join(", \\\n    "),
        operators.join(", ")
    )
}
