//! Logs in to another PostgreSQL as the server would, with its libpq and its files.

use std::io::Write as _;
use std::net::{ToSocketAddrs as _, UdpSocket};
use std::path::Path;

use pgha_behavior::outside::{Answer, Facts, OWN_ADDRESS, Options, Refusal};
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
    let host = host_with_own_port(installation, &all);
    if host.is_some_and(is_loopback) {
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
        let own = host.filter(|host| is_own_address(host)).map(|_| (OWN_ADDRESS.to_owned(), String::new()));
        return Ok(Ok(own.into_iter().collect()));
    }
    let error = program::text(&output.stderr);
    let message = error.trim_start_matches("psql: error: ").split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(Err(Refusal { message, is_missing: false }))
}

fn host_with_own_port<'a>(installation: &'a Installation, options: &'a Options) -> Option<&'a str> {
    let value = |option: &str, variable: &str| options.get(option).or_else(|| installation.environment.get(variable));
    let host = value("hostaddr", "PGHOSTADDR").or_else(|| value("host", "PGHOST")).map_or("", String::as_str);
    (value("port", "PGPORT").map_or(Ok(5432), |it| it.parse::<u16>()) == Ok(installation.port)).then_some(host)
}

fn is_loopback(host: &str) -> bool {
    ["", "localhost", "127.0.0.1", "::1"].contains(&host) || host.starts_with(['/', '@'])
}

/// The route to an address of this host starts at that address. Nothing is sent.
fn is_own_address(host: &str) -> bool {
    (host, 1).to_socket_addrs().into_iter().flatten().any(|address| {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
        let source = socket.and_then(|it| it.connect(address).and_then(|()| it.local_addr()));
        address.ip().is_loopback() || source.is_ok_and(|it| it.ip() == address.ip())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_address_of_the_host_is_its_own_but_not_the_same_everywhere() {
        assert!(is_own_address("127.0.1.1") && !is_loopback("127.0.1.1") && !is_own_address(""));
    }
}
