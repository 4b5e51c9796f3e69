//! `pghactl.toml`: which cluster, which agents, and where the password is.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use pgha_client::{Client, ClientError, Encryption, tls};
use serde::Deserialize;

use crate::cli::Cli;
use crate::failure::Failure;

const DEFAULT_FILE: &str = "/etc/pgha/pghactl.toml";
const DEFAULT_SECRETS: &str = "/etc/pgha/secrets.toml";

/// The whole of `pghactl.toml`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct Document {
    /// Agents of any other cluster are rejected.
    cluster: Option<String>,
    /// `host:port` of each agent.
    agents: Vec<String>,
    /// File with `rest_username` and `rest_password`. Default: `"/etc/pgha/secrets.toml"`.
    secrets_file: Option<PathBuf>,
    /// The CA certificate. Without it, `pghactl` uses plain HTTP.
    authority: Option<PathBuf>,
    /// Ignored; version 1.0.0 wrote it.
    #[serde(default, rename = "encrypted")]
    _encrypted: bool,
    /// Client certificate and key in one file; ignored if unreadable.
    // A user who can read neither it nor the password is served by the agent on this host.
    certificate: Option<PathBuf>,
}

/// Which cluster, which agents, and where the password is.
pub(crate) struct Settings {
    /// The cluster that must answer, if it is known.
    pub(crate) cluster: Option<String>,
    /// Agents to ask, in order.
    pub(crate) agents: Vec<Client>,
    secrets_file: PathBuf,
    encryption: Option<Encryption>,
    /// The password, if this user can read it.
    login: Option<Credentials>,
    /// This user can read none of the host's credentials.
    is_anonymous: bool,
}

/// The two values that pghactl reads in `secrets.toml`.
#[derive(Deserialize)]
pub(crate) struct Credentials {
    rest_username: String,
    rest_password: String,
}

impl Credentials {
    /// The same agent, with the password for calls that change something.
    pub(crate) fn give_to(&self, client: Client) -> Client {
        client.with_credentials(&self.rest_username, &self.rest_password)
    }
}

impl Settings {
    /// Settings from the command line and, where that names no agents, from the file.
    pub(crate) fn load(cli: &Cli) -> Result<Self, Failure> {
        let default = Path::new(DEFAULT_FILE);
        let path = cli.config.as_deref().unwrap_or(default);
        let needed = cli.config.is_some() || cli.agent.is_empty();
        let file = if needed || path.exists() { read(path)? } else { Document::default() };
        let addresses = if cli.agent.is_empty() { &file.agents } else { &cli.agent };
        if addresses.is_empty() {
            return Err(Failure::File {
                path: path.to_owned(),
                problem: "`agents` is empty: list at least one, such as agents = [\"db1:8008\"]".to_owned(),
            });
        }
        let own = file.certificate.as_deref().filter(|path| fs::File::open(path).is_ok());
        let authority = file.authority.as_deref().map(|authority| tls::client(authority, own.map(|path| (path, path))));
        let config = authority.transpose().map_err(|error| Failure::Usage(error.to_string()))?;
        let mut settings = Self {
            // Agents given by hand may belong to another cluster than the one this host is part of.
            cluster: file.cluster.filter(|_| cli.agent.is_empty()),
            agents: Vec::new(),
            secrets_file: file.secrets_file.unwrap_or_else(|| DEFAULT_SECRETS.into()),
            encryption: config.map(Encryption::new),
            login: None,
            is_anonymous: false,
        };
        settings.login = settings.credentials().ok();
        settings.is_anonymous = file.certificate.is_some() && own.is_none() && settings.login.is_none();
        let agents: Result<_, ClientError> = addresses.iter().map(|address| settings.client(address)).collect();
        settings.agents = agents.map_err(|error| Failure::Usage(error.to_string()))?;
        Ok(settings)
    }

    /// The agent at an address.
    pub(crate) fn client(&self, address: &str) -> Result<Client, ClientError> {
        let client = Client::new(address)?.encrypted(self.encryption.clone());
        Ok(match &self.login {
            Some(login) => login.give_to(client),
            None if self.is_anonymous => client.via_local_agent(),
            None => client,
        })
    }

    /// The password for calls that change something.
    pub(crate) fn credentials(&self) -> Result<Credentials, Failure> {
        let path = &self.secrets_file;
        let wrong = |problem: String| Failure::File { path: path.clone(), problem };
        let text = fs::read_to_string(path).map_err(|error| {
            wrong(match error.kind() {
                io::ErrorKind::PermissionDenied => "permission denied. This command needs the password in that file; \
                     run it as root or postgres: `sudo pghactl …`"
                    .to_owned(),
                io::ErrorKind::NotFound => "no such file. This command needs the password in that file; \
                     run it on a database host, or set `secrets_file` in pghactl.toml"
                    .to_owned(),
                _ => error.to_string(),
            })
        })?;
        // The error's message names the key; unlike its text, it never quotes the file.
        toml::from_str(&text).map_err(|error| wrong(error.message().to_owned()))
    }
}

fn read(path: &Path) -> Result<Document, Failure> {
    let wrong = |problem: String| Failure::File { path: path.to_owned(), problem };
    let text = fs::read_to_string(path).map_err(|error| {
        wrong(format!("{error}. This file lists the cluster's agents; without it, use --agent HOST:8008"))
    })?;
    toml::from_str(&text).map_err(|error: toml::de::Error| {
        // Not the line itself: whoever may run this as root might not be allowed to read the file.
        let line = error.span().map_or(1, |span| text[..span.start].lines().count().max(1));
        wrong(format!("line {line}: {}", error.message()))
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use pgha_interface::{check_page, command_help, key_tables};

    #[test]
    fn released_reference() {
        let commands = command_help(crate::cli::Cli::command()).map(|(name, text)| (name.to_owned(), text));
        check_page("pghactl", commands.into_iter().chain(key_tables::<super::Document>()));
    }

    #[test]
    fn released_keys() {
        pgha_interface::check("pghactl-toml", pgha_interface::input_keys::<super::Document>());
    }
}
