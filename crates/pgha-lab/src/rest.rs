//! Reads the REST API of a host's agent, or of its Patroni.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};

use crate::{
    error::Result,
    host::Host,
    http::{self, Answer},
};

const PORT: u16 = 8008;

/// The last login of each host, so that a poll starts no process there.
static LOGINS: Mutex<BTreeMap<IpAddr, String>> = Mutex::new(BTreeMap::new());

/// If the agent demands a password, it is taken from the host: tests rotate and delete the controller's copy.
pub fn get(host: &Host, path: &str, limit: Duration) -> Result<Answer> {
    let logins = || LOGINS.lock().unwrap_or_else(PoisonError::into_inner);
    let ask = |headers: &str| http::get_with((host.address(), PORT).into(), path, headers, limit);
    let known = logins().get(&host.address()).cloned().unwrap_or_default();
    let answer = ask(&known)?;
    // Without a login, a health check has no body.
    if answer.status != 401 && !answer.body.is_empty() {
        return Ok(answer);
    }
    let Ok(text) = host.run("cat /etc/pgha/secrets.toml") else { return Ok(answer) };
    let secrets: BTreeMap<String, String> = toml::from_str(&text).unwrap_or_default();
    let login = ["rest_username", "rest_password"].map(|key| secrets.get(key).map_or("", String::as_str)).join(":");
    let header = format!("Authorization: Basic {}\r\n", STANDARD.encode(login));
    logins().insert(host.address(), header.clone());
    ask(&header)
}
