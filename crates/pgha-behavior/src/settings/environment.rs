//! Compares the environment of the postmasters. Any value may be a secret, so none is ever shown.

use std::collections::BTreeSet;

use super::server::Values;
use crate::difference::Difference;

/// The variables that a program sets for itself. A `*` stands for any rest.
const NOT_THE_OPERATORS: [&str; 8] = [
    // systemd.
    "INVOCATION_ID JOURNAL_STREAM LISTEN_* MAINPID* MANAGERPID* MEMORY_PRESSURE_* NOTIFY_SOCKET PIDFILE SYSTEMD_* WATCHDOG_*",
    "CACHE_DIRECTORY CONFIGURATION_DIRECTORY CREDENTIALS_DIRECTORY LOGS_DIRECTORY RUNTIME_DIRECTORY STATE_DIRECTORY",
    "DEBUG_INVOCATION LOG_NAMESPACE TRIGGER_* container",
    // A login, and the shell.
    "_ BASH_* DBUS_* HOME LOGNAME MAIL OLDPWD PWD SHELL SHLVL SSH_* SUDO_* TERM USER XDG_*",
    // PostgreSQL takes its locale from the database and from its parameters.
    "LANG LANGUAGE LC_*",
    // `pg_ctl` and the distribution's unit. The services of that file are compared by themselves.
    "PGDATA PGLOCALEDIR PGSERVICEFILE PG_GRANDPARENT_PID PG_OOM_ADJUST_*",
    // The managers.
    "PATRONI_* PGHA_*",
    // A source's archiver, which pgha replaces.
    "PGBACKREST_* WALE_* WALG_*",
];

/// The directories in systemd's `PATH`.
const USUAL_PATH: [&str; 7] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", "/snap/bin"];

/// The variables that an operator has given to a server.
pub fn of_operator(mut variables: Values) -> Values {
    variables.retain(|name, value| match name.as_str() {
        "PATH" => !value.split(':').all(|directory| USUAL_PATH.contains(&directory)),
        // The default of libpq, which `dblink` uses too.
        "PGPORT" => value.as_str() != "5432",
        // `pg_ctl` passes on the default of its build.
        "PGSYSCONFDIR" => {
            !["/etc/postgresql-common", "/etc/sysconfig/pgsql"].contains(&value.as_str()) && !value.ends_with("/etc")
        }
        _ => !NOT_THE_OPERATORS
            .iter()
            .flat_map(|names| names.split(' '))
            .any(|pattern| pattern.strip_suffix('*').map_or(pattern == name.as_str(), |start| name.starts_with(start))),
    });
    variables
}

/// The operator's variables that `host` lacks, adds or changes.
pub fn compare(before: Values, after: Values, host: &str) -> Vec<Difference> {
    let (before, after) = (of_operator(before), of_operator(after));
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let difference = |name: &String| {
        let change = match (before.get(name), after.get(name)) {
            (before, after) if before == after => return None,
            (_, None) => "would be missing",
            (None, _) => "would be added",
            _ => "would have another value",
        };
        let what = format!("the server's variable {} {change} on {host}", name.escape_debug());
        Some(Difference::new(
            "environment",
            name,
            what,
            "give both sides the same, in the file of postgres.environment",
        ))
    };
    names.into_iter().filter_map(difference).collect()
}

/// The absolute paths in the operator's values, each with its variable. libpq's files are compared, and carried, by themselves.
pub fn paths(variables: Values) -> BTreeSet<(String, String)> {
    let mut paths = BTreeSet::new();
    for (name, value) in of_operator(variables).into_iter().filter(|(name, _)| !name.starts_with("PG")) {
        let parts = value.split(':').filter(|part| part.starts_with('/') && !USUAL_PATH.contains(part));
        paths.extend(parts.map(|path| (name.clone(), path.to_owned())));
    }
    paths
}

/// This variable names a path that the old host has, and `host` lacks.
pub fn missing_path(name: &str, host: &str) -> Difference {
    let what = format!("the server's variable {} names a path that is missing on {host}", name.escape_debug());
    Difference::new("environment", name, what, "copy what it names to each new host")
}
