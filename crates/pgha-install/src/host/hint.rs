//! Hints for well-known error messages of the programs that the installer runs.

use super::apt::hints;
use super::force;

const KNOWN: &[(&str, &str)] = &[
    ("No space left on device", "free disk space on the host"),
    ("Read-only file system", "the file system is mounted read-only: check dmesg for the cause"),
    ("Address already in use", "another process uses the port: run ss -ltnp on the host"),
    ("BindException", "another process uses the port: run ss -ltnp on the host"),
    (
        "Address family not supported",
        "the unit's sandbox or the kernel blocks this address family: check the unit with systemctl cat",
    ),
    ("OutOfMemoryError", "the host has too little memory"),
    ("Cannot allocate memory", "the host has too little memory"),
    ("No such file or directory", "check the unit with systemctl cat to find the missing file"),
    ("could not find a primary", "pgBackRest needs a running primary: check pghactl list on a database host"),
    (
        "does not match the stanza",
        "the repository belongs to another cluster: move /var/lib/pgbackrest aside, or choose another cluster.name",
    ),
    ("unable to find primary", "pgBackRest needs a running primary: check pghactl list on a database host"),
    (
        "password authentication failed",
        "the role exists with a different password: change it with ALTER ROLE, or put the current one in the secrets file",
    ),
    ("no pg_hba.conf entry", "add the client's network to postgres.clients or postgres.hba"),
    (
        "system ID mismatch",
        "the data directory belongs to another cluster: move it aside, or choose another cluster.name",
    ),
    ("Exec format error", "the binary was built for another CPU architecture"),
    ("GLIBC_", "the binary needs a newer glibc than the host has: build it on the oldest distribution that you use"),
];

/// What to try, if `message` contains a known error.
pub(crate) fn hint(message: &str) -> Option<String> {
    // First, because the message quotes a client's query, which may contain any pattern.
    if force::is_refusal(message) {
        return Some(force::REFUSAL_HINT.to_owned());
    }
    hints::KNOWN.iter().chain(KNOWN).find(|(pattern, _)| message.contains(pattern)).map(|(_, hint)| (*hint).to_owned())
}
