//! The arguments of `pgha-install init`, and its help text.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use pgha_core::postgres::version::PgVersion;

use super::host::HostArgument;
use super::text::Request;

pub(crate) const HELP: &str = "\
LAYOUTS (roles are assigned in the order of the arguments)
  1 host     everything; no failover
  2 hosts    two members; only the second has ZooKeeper,
             and the cluster does not survive its loss
  3 hosts    three members with ZooKeeper and HAProxy
  4 hosts    the same, and an archive host
  5 hosts    three members with ZooKeeper, then two HAProxy hosts
  6 or more  members, then two HAProxy hosts, then an archive host;
             ZooKeeper on three members, or on five if there are that many
  The last two hosts each have a repository. With --app-host, HAProxy runs
  only there, and up to 3 hosts are all members; of more, all but the last.

EXAMPLES
  pgha-install init --accept-host-key --virtual-ip ADDRESS HOST...         ask for the version
  pgha-install init --postgres 17 --virtual-ip 192.0.2.100 192.0.2.11 192.0.2.12 192.0.2.13
  pgha-install init --app-host HOST --app-host HOST HOST...                in a cloud
  pgha-install init --postgres 15 --ssh-user admin pg1.example.org pg2.example.org pg3.example.org
  pgha-install init --postgres 15 --plan a=root@192.0.2.11 b=192.0.2.12:2222    only print it
  pgha-install init --from 192.0.2.1                              adopt it in place
  pgha-install init --from 192.0.2.1 --pooler HOST...             move it to new hosts";

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    #[arg(value_name = "HOST", required_unless_present = "from", value_hint = ValueHint::Hostname)]
    #[arg(help = "[NAME=][USER@]ADDRESS[:PORT], with an IP address or a DNS name, and the user and port for SSH")]
    hosts: Vec<HostArgument>,

    /// Adopt the PostgreSQL or Patroni on this host: read it over SSH, and translate its configuration. In place, unless every HOST is a new one
    #[arg(long, value_name = "SOURCE", value_hint = ValueHint::Hostname, conflicts_with = "database")]
    pub(crate) from: Vec<HostArgument>,

    /// The PostgreSQL port of the server to adopt, if its host runs several
    #[arg(long, value_name = "PORT", requires = "from")]
    pub(crate) from_port: Option<u16>,

    /// Major version of PostgreSQL, 15 to 19 [default: 15, unless the hosts answer over SSH and offer only others]
    #[arg(long, value_name = "VERSION")]
    postgres: Option<PgVersion>,

    /// The file to create; an existing one is never replaced
    #[arg(long, short, value_name = "FILE", default_value = "inventory.toml")]
    pub(crate) output: PathBuf,

    /// Name of the cluster [default: main, or the scope of an adopted Patroni]
    #[arg(long, value_name = "CLUSTER")]
    name: Option<String>,

    /// Name of the first database and of its owner
    #[arg(long, value_name = "NAME", default_value = "app")]
    database: String,

    /// A network from which clients may connect, in CIDR notation; may be repeated
    #[arg(long, value_name = "NETWORK")]
    clients: Vec<String>,

    /// Clients connect to this unused address in the hosts' subnet, which follows a healthy HAProxy. Not for most clouds
    #[arg(long, value_name = "ADDRESS")]
    virtual_ip: Option<String>,

    /// A host with applications, which gets a HAProxy for them at 127.0.0.1; may be repeated. Works in any network
    #[arg(long, value_name = "HOST", value_hint = ValueHint::Hostname, conflicts_with_all = ["virtual_ip", "from"])]
    app_host: Vec<HostArgument>,

    /// Install the connection pooler, whose clients wait during a switchover or cutover
    #[arg(long)]
    pooler: bool,

    /// SSH user: root, or one with sudo [default: the user of --from, or as for ssh]
    #[arg(long, value_name = "USER")]
    ssh_user: Option<String>,

    /// SSH private key [default: as for ssh]
    #[arg(long, value_name = "FILE")]
    ssh_key: Option<PathBuf>,

    /// File with the SSH host keys [default: as for ssh]
    #[arg(long, value_name = "FILE")]
    ssh_known_hosts: Option<PathBuf>,
}

impl InitArgs {
    pub(crate) fn request(&self) -> Request<'_> {
        // In the inventory, a relative path would start at the inventory's directory.
        let anchored = |key: &PathBuf| match std::path::absolute(key) {
            Ok(absolute) if !key.starts_with("~") => absolute,
            _ => key.clone(),
        };
        Request {
            hosts: &self.hosts,
            app_hosts: &self.app_host,
            virtual_ip: self.virtual_ip.as_deref(),
            name: self.name.as_deref(),
            postgres: self.postgres,
            ssh_user: self.ssh_user.as_deref().or_else(|| self.from.first()?.user.as_deref()),
            ssh_key: self.ssh_key.as_ref().map(anchored),
            known_hosts: self.ssh_known_hosts.as_ref().map(anchored),
            pooler: self.pooler,
            database: &self.database,
            clients: &self.clients,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    #[test]
    fn the_user_of_the_source_is_the_default_for_all_hosts() {
        for (line, expected) in [
            ("init --from ops@a b", Some("ops")),
            ("init --from ops@a --ssh-user admin b", Some("admin")),
            ("init --from a ops@b", None),
        ] {
            let matches = InitArgs::augment_args(Command::new("init")).get_matches_from(line.split(' '));
            assert_eq!(InitArgs::from_arg_matches(&matches).unwrap().request().ssh_user, expected, "{line}");
        }
    }
}
