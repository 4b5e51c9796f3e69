//! The verbs that read no inventory and connect to no host: `init`, `schema`, `completions` and `man`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use pgha_core::postgres::version::PgVersion;
use pgha_help::Generate;

use crate::commands::init::{HostArgument, Request};

const INIT_HELP: &str = "\
LAYOUTS (roles are assigned in the order of the arguments)
  1 host     everything; no failover
  2 hosts    two members; the second also has ZooKeeper and the archive,
             and the cluster does not survive its loss
  3 hosts    three members with ZooKeeper and HAProxy; archive on the third
  4 hosts    the same, with the archive on the fourth
  5 hosts    three members with ZooKeeper, two HAProxy hosts; archive on the last
  6 or more  members, then two HAProxy hosts, then an archive host;
             ZooKeeper on three members, or on five if there are that many

EXAMPLES
  pgha-install init --postgres 17 192.0.2.11 192.0.2.12 192.0.2.13
  pgha-install init --ssh-user admin pg1.example.org pg2.example.org pg3.example.org
  pgha-install init --plan a=root@192.0.2.11 b=192.0.2.12:2222    only print it";

#[derive(Debug, Subcommand)]
pub(crate) enum LocalVerb {
    /// Write a commented inventory with a sound layout for the given hosts; connects to none of them
    #[command(after_help = INIT_HELP)]
    Init(Init),
    /// Print the JSON Schema of the inventory, for editors
    Schema,
    #[command(flatten)]
    Generate(Generate),
}

#[derive(Debug, Args)]
pub(crate) struct Init {
    #[arg(value_name = "HOST", required = true, value_hint = ValueHint::Hostname)]
    #[arg(help = "[NAME=][USER@]ADDRESS[:PORT], with an IPv4 address or a DNS name, and the user and port for SSH")]
    hosts: Vec<HostArgument>,

    /// Major version of PostgreSQL, 15 to 18. Debian 12 ships 15; for Debian 13 pass 17 [default: 15]
    #[arg(long, value_name = "VERSION")]
    postgres: Option<PgVersion>,

    /// The file to create; an existing one is never replaced
    #[arg(long, short, value_name = "FILE", default_value = "inventory.toml")]
    pub(super) output: PathBuf,

    /// Name of the cluster
    #[arg(long, value_name = "CLUSTER", default_value = "main")]
    name: String,

    /// Name of the first database and of its owner
    #[arg(long, value_name = "NAME", default_value = "app")]
    database: String,

    /// A network from which clients may connect, in CIDR notation; may be repeated
    #[arg(long, value_name = "NETWORK")]
    clients: Vec<String>,

    /// SSH user: root, or one with sudo [default: as for ssh]
    #[arg(long, value_name = "USER")]
    ssh_user: Option<String>,

    /// SSH private key [default: as for ssh]
    #[arg(long, value_name = "FILE")]
    ssh_key: Option<PathBuf>,
}

impl Init {
    pub(super) fn request(&self) -> Request<'_> {
        // In the inventory, a relative path would start at the inventory's directory.
        let anchored = |key: &PathBuf| match std::path::absolute(key) {
            Ok(absolute) if !key.starts_with("~") => absolute,
            _ => key.clone(),
        };
        Request {
            hosts: &self.hosts,
            name: &self.name,
            postgres: self.postgres,
            ssh_user: self.ssh_user.as_deref(),
            ssh_key: self.ssh_key.as_ref().map(anchored),
            database: &self.database,
            clients: &self.clients,
        }
    }
}
