//! Which of the global flags each verb uses.

use clap::Arg;

/// The flag as the verb's help shows it, if the verb uses it.
pub(super) fn shown(verb: &str, flag: Arg) -> Option<Arg> {
    let name = flag.get_long()?;
    let is_plan = matches!(name, "plan" | "check");
    let is_login = matches!(name, "accept-host-key" | "sudo-password-file");
    let connects = is_login || name == "json";
    let changes_hosts = connects || is_plan;
    let is_used = match verb {
        "init" if name == "programs" => {
            let help = flag.get_help()?.to_string();
            return Some(flag.help(format!("(With --from) {help}")));
        }
        "init" => is_login || name == "plan",
        "schema" | "completions" | "man" => false,
        "validate" => name == "json",
        "ctl" => is_login,
        "monitoring" | "packages" => is_plan || name == "json",
        "status" => connects || name == "programs",
        "check" => connects || matches!(name, "programs" | "rollback"),
        "logs" | "report" | "site" | "site status" => connects,
        "site promote" | "site rejoin" => changes_hosts || name == "yes",
        "destroy" => changes_hosts || matches!(name, "programs" | "force" | "verbose"),
        "restart" | "reboot" if name == "verbose" => true,
        "restart" | "reboot" | "drill" | "site switchover" => {
            changes_hosts || matches!(name, "programs" | "yes" | "force")
        }
        "restore" => changes_hosts || matches!(name, "programs" | "yes" | "rollback"),
        // The others apply the inventory, as an installation does.
        _ => true,
    };
    is_used.then_some(flag)
}
