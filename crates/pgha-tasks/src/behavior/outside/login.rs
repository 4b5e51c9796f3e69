//! Logs in to another PostgreSQL as the server would, with its libpq and its files.

use std::io::Write as _;
use std::net::IpAddr;
use std::path::Path;

use pgha_behavior::outside::{Answer, Facts, Options, Refusal};
use pgha_commands::Failure;

use super::installation::Installation;
use crate::system::files::At as _;
use crate::system::program;

/// The beginnings of the options that decide whether a login succeeds. libpq rejects those of a wrapper.
const LOGIN: [&str; 11] =
    ["host", "port", "dbname", "user", "pass", "ssl", "gss", "krb", "require", "channel_binding", "target_session"];

/// `directory` is private.
pub(super) fn log_in(installation: &Installation, directory: &Path, options: &Options) -> Result<Answer, Failure> {
    let all = installation.resolve(options);
    if is_own_server(installation, &all) {
        // It may not run yet, and who may log in to it is compared anyway.
        return Ok(Ok(Facts::from([("connection to its own server".to_owned(), String::new())])));
    }
    // Arguments are public, and not every secret has a variable.
    let lines: String = all
        .iter()
        .filter(|(name, _)| LOGIN.iter().any(|it| name.starts_with(it)) && *name != "password_required")
        .filter(|(_, value)| !value.contains('\n'))
        .map(|(name, value)| format!("{name}={value}\n"))
        .collect();
    let mut file = tempfile::NamedTempFile::new_in(directory).at("write to", directory)?;
    write!(file, "[probe]\nconnect_timeout=5\n{lines}").at("write to", directory)?;
    let mut psql = installation.command("psql");
    psql.args(["-Xw", "service=probe application_name=pgha-install"]).env("PGSERVICEFILE", file.path());
    let output = program::output(&mut psql, &[])?;
    if output.status.success() {
        return Ok(Ok(Facts::new()));
    }
    let error = program::text(&output.stderr);
    let message = error.trim_start_matches("psql: error: ").split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(Err(Refusal { message, is_missing: false }))
}

fn is_own_server(installation: &Installation, options: &Options) -> bool {
    let value = |option: &str, variable: &str| options.get(option).or_else(|| installation.environment.get(variable));
    let host = value("hostaddr", "PGHOSTADDR").or_else(|| value("host", "PGHOST")).map_or("", String::as_str);
    let is_local = ["", "localhost"].contains(&host)
        || host.starts_with(['/', '@'])
        || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    is_local && value("port", "PGPORT").map_or(Ok(5432), |it| it.parse::<u16>()) == Ok(installation.port)
}
