//! Finds the servers of a source from one of its hosts, and inspects them and the new hosts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use pgha_behavior::settings::environment::of_operator;
use pgha_commands::adopt::survey::Postmaster;
use pgha_commands::behavior::settings::ReadEnvironment;
use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::NodeName;
use pgha_inventory::Environment;
use pgha_inventory::model::Cluster;
use pgha_ssh::SshError;

use super::draft::{Kind, Notes};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::host::remote::Remote;
use crate::operations::adopt::source::{self, LOGICAL, Platform, ServerFacts};
use crate::operations::init::host::HostArgument;
use crate::operations::init::layout::Layout;
use crate::operations::init::text::{self, Request};
use crate::output::event::Failure;

/// All that the translation needs.
#[derive(Default)]
pub(super) struct Found {
    pub(super) servers: Vec<(HostArgument, ServerFacts)>,
    /// The reachable new hosts, by the address of their argument.
    pub(super) platforms: BTreeMap<String, Platform>,
    /// The IP address of each host that was given by name.
    pub(super) resolved: BTreeMap<String, IpAddr>,
    /// The primary's variables that pgha can give its own server; without a file if there are none.
    pub(super) environment: Environment,
    pub(super) notes: Notes,
}

pub(super) struct Discovery<'a> {
    pub(super) context: &'a Context,
    pub(super) request: &'a Request<'a>,
    /// The inventory to write.
    pub(super) path: &'a Path,
    /// `--from-port`.
    pub(super) port: Option<u16>,
}

impl Discovery<'_> {
    pub(super) async fn run(&self, from: &[HostArgument]) -> Result<Found, CommandError> {
        let mut found = Found::default();
        let mut pending: VecDeque<HostArgument> = from.iter().cloned().collect();
        let mut seen = BTreeSet::new();
        while let Some(host) = pending.pop_front() {
            let is_given = from.contains(&host);
            if !seen.insert(host.address.clone()) && !is_given {
                continue;
            }
            match self.server(&host, &mut found).await {
                Ok(server) if found.servers.iter().any(|(_, it)| it.postgres.started == server.postgres.started) => {}
                Ok(server) => {
                    seen.extend(server.platform.addresses.iter().map(ToString::to_string));
                    pending.extend(peers(&server).map(|address| HostArgument { name: None, address, ..host.clone() }));
                    found.servers.push((host, server));
                }
                Err(error) if is_given => return Err(error),
                Err(error) => found.notes.add(
                    Kind::Blocker,
                    format!("{} belongs to the source, but is left out: {}", host.address, headline(&error)),
                    "name it with another --from, or stop that server permanently",
                ),
            }
        }
        for host in self.request.hosts {
            let cluster = self.alone(host)?;
            match self.open(&cluster, &mut found).await {
                Ok((remote, platform)) => {
                    remote.session.close().await;
                    found.platforms.insert(host.address.clone(), platform);
                }
                Err(error) => found.notes.add(
                    Kind::Blocker,
                    format!("a new host cannot be compared with the source: {}", headline(&error)),
                    "check its address and the login: --ssh-user and --ssh-key, or ssh.user and ssh.key in the inventory",
                ),
            }
        }
        Ok(found)
    }

    /// An inventory of this one host: it validates the address, and gives the login that the real one will.
    fn alone(&self, host: &HostArgument) -> Result<Cluster, CommandError> {
        let name = host.name.clone().or_else(|| NodeName::try_from(host.address.as_str()).ok().map(String::from));
        let hosts = [HostArgument { name, ..host.clone() }];
        Ok(pgha_inventory::load_without_files(self.path, &text::render(self.request, &Layout::of(&hosts), None))?)
    }

    async fn open<'c>(&self, alone: &'c Cluster, found: &mut Found) -> Result<(Remote<'c>, Platform), CommandError> {
        let host = &alone.hosts[0];
        let session = self.context.log_in(alone, host).await?.map_err(|error| {
            let hint = error.hint().map(|hint| match error {
                SshError::Unreachable { .. } => format!("{hint}. A managed service cannot be adopted: {LOGICAL}"),
                SshError::Login { .. } => "name an account and its key with --ssh-user and --ssh-key".to_owned(),
                _ => hint.to_owned(),
            });
            let (host, step) = (Some(host.name.to_string()), "connect".to_owned());
            CommandError::failed(Failure { host, step, cause: error.to_string(), hint })
        })?;
        let remote = Remote { host, session };
        let platform = Platform::of(&remote).await.map_err(CommandError::failed)?;
        if host.cluster_address.ip().is_none_or(|address| address.is_loopback()) {
            let lookup = tokio::net::lookup_host((host.address.as_str(), 0)).await;
            let named: Vec<IpAddr> = lookup.into_iter().flatten().map(|address| address.ip()).collect();
            let own = platform.addresses.iter().find(|own| named.contains(own));
            found
                .resolved
                .extend(own.or(platform.addresses.first()).map(|own| (host.cluster_address.to_string(), *own)));
        }
        Ok((remote, platform))
    }

    async fn server(&self, host: &HostArgument, found: &mut Found) -> Result<ServerFacts, CommandError> {
        let cluster = self.alone(host)?;
        let (remote, platform) = self.open(&cluster, found).await?;
        let refuse = |why: String| CommandError::Failed(format!("{}: {why}", host.address));
        let first = found.servers.first().map(|(_, server)| &server.postmaster);
        let postmaster = choose(&platform.postmasters, first, self.port).map_err(refuse)?.clone();
        let request = ReadEnvironment(postmaster.clone());
        let variables = remote.ask("read the server's environment", &request, Duration::from_secs(60)).await;
        let server = source::inspect(&remote, platform, postmaster).await;
        remote.session.close().await;
        let server = server.map_err(CommandError::failed)?;
        if server.unit().is_none() {
            return Err(refuse(UNMANAGED.to_owned()));
        }
        if !server.postgres.in_recovery {
            let mut variables = of_operator(variables.map_err(CommandError::failed)?);
            // The comparison before the cutover names the others.
            variables.retain(|name, _| Environment::accepts(name));
            let file = (!variables.is_empty()).then(|| self.path.with_extension("environment"));
            found.environment = Environment { file, variables };
        }
        Ok(server)
    }
}

const UNMANAGED: &str = "neither the distribution's unit nor a Patroni with a configuration file runs the server as a systemd \
                         service; start one of them with systemctl";

/// The server to adopt among those of a host. On further hosts it is a copy of the `first`.
pub(super) fn choose<'a>(
    running: &'a [Postmaster],
    first: Option<&Postmaster>,
    port: Option<u16>,
) -> Result<&'a Postmaster, String> {
    let mut fitting: Vec<&Postmaster> =
        running.iter().filter(|it| first.is_none_or(|first| first.system_identifier == it.system_identifier)).collect();
    if first.is_none() || fitting.len() > 1 {
        fitting.retain(|it| port.is_none_or(|port| it.port == port));
    }
    match fitting[..] {
        [one] if one.major.parse::<PgVersion>().is_ok() => Ok(one),
        [one] => Err(format!("PostgreSQL {} is not supported; upgrade it first, or {LOGICAL}", one.major)),
        [] if running.is_empty() => Err(format!("no PostgreSQL of the user postgres runs; start it, or {LOGICAL}")),
        [] if first.is_some() => Err("none of its servers has the source's system identifier".to_owned()),
        _ => {
            let all: Vec<String> = running.iter().map(|it| format!("{} ({})", it.port, it.data_dir)).collect();
            Err(format!("choose one of its servers with --from-port: {}", all.join(", ")))
        }
    }
}

/// The other hosts that a server knows of.
fn peers(server: &ServerFacts) -> impl Iterator<Item = String> {
    let peers: Vec<String> = if let Some(patroni) = &server.patroni {
        patroni.members.iter().filter(|it| it.name != patroni.name).filter_map(|it| it.host.clone()).collect()
    } else {
        let standbys = server.postgres.senders.iter().filter(|it| it.is_standby).filter_map(|it| it.address.clone());
        standbys.chain(server.postgres.upstream.clone()).collect()
    };
    // Here, a loopback address would mean the control node.
    peers.into_iter().filter(|it| it != "localhost" && !it.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()))
}

fn headline(error: &CommandError) -> String {
    error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
}
