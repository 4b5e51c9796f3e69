//! Queries a server that pgha does not manage with `psql`. That speaks the replication protocol, and accepts the same certificates
//! as the walreceiver and `pg_basebackup`.

use std::io::ErrorKind;
use std::time::Duration;

use pgha_core::config::Config;
use pgha_core::diagnostics::failure::{self, Class, Failure};
use tokio::process::Command;

use crate::system::command;

/// For the connection and all commands.
const TIMEOUT: Duration = Duration::from_secs(5);
/// ASCII's unit separator. Values can contain tabs and newlines.
const SEPARATOR: char = '\x1f';

/// Values as text; null is empty.
pub(crate) type Rows = Vec<Vec<String>>;

/// The rows of all commands. `conninfo` must not contain a password, because arguments are public.
pub(crate) async fn run(config: &Config, conninfo: &str, commands: &[&str]) -> Result<Rows, Failure> {
    let mut psql = Command::new(config.postgres.bin_dir.join("psql"));
    psql.args(["--no-psqlrc", "--no-password", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"])
        .arg("--record-separator-zero")
        .arg(format!("--field-separator={SEPARATOR}"))
        .arg(format!("--dbname={conninfo}"))
        .args(commands.iter().map(|command| format!("--command={command}")))
        .env("LC_ALL", "C")
        .current_dir("/");
    let output = command::output(psql, TIMEOUT).await.map_err(|error| match error.kind() {
        ErrorKind::TimedOut => Failure::new(Class::Unreachable, format!("no response within {TIMEOUT:?}")),
        _ => Failure::new(Class::Environment, format!("cannot run psql: {error}")),
    })?;
    if !output.status.success() {
        return Err(failure::from_program_output(String::from_utf8_lossy(&output.stderr).trim(), Class::Refused));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.split_terminator('\0').map(|row| row.split(SEPARATOR).map(str::to_owned).collect()).collect())
}
