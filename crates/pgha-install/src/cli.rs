//! The command line.

use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand};
use pgha_install::inventory::Role;
use pgha_install::maintenance::{Kind, Maintenance};
use pgha_install::run::Aim;

const AFTER: &str = "\
WHAT IT DOES
  Connects to every host of the inventory over SSH, looks at it, compares
  what is there with what the inventory asks for, prints the differences,
  removes them and checks the finished cluster through the balancer. Running
  it again changes nothing where nothing differs. An interrupted run is
  resumed by running it again.

FILES
  STEM is the inventory's path without `.toml`.
  STEM.secrets.toml   passwords, made once; keep it with the inventory
  STEM.log            events of every run, one JSON object a line
  STEM.figures.json   what `check` has measured last
  STEM.pki/           the cluster's own authority, the hosts' certificates
  STEM.toml.old       the inventory before `remove` or `replace` has changed it
  ~/.ssh/known_hosts  keys of the hosts, unless ssh.known_hosts of the
                      inventory names another file

EXIT STATUS
  0  the cluster is as the inventory says (--plan: the plan was made)
  1  failed, declined or refused by a check; the message names host, step,
     cause and what to try
  2  wrong usage, or an inventory or program that cannot be used
  3  with --plan --check: there are differences
  4  some hosts failed, others have gone on; run again when the cause is
     removed (status: something is to be looked after)

EXAMPLES
  pgha-install check inventory.toml              see whether the hosts are fit
  pgha-install inventory.toml                    install, or bring up to date
  pgha-install status inventory.toml             show how the hosts are
  pgha-install inventory.toml --plan             show what would change
  pgha-install inventory.toml --plan --check     the same for scripts
  pgha-install replace inventory.toml db1 db4    another host in the place of a dead one
  pgha-install rotate inventory.toml             another authority and new certificates
  pgha-install rotate inventory.toml --passwords other passwords for the cluster's own roles
  pgha-install inventory.toml --accept-host-key  first contact with new hosts

docs/reference/inventory.md describes every section and key of the inventory.";

/// Install a highly available PostgreSQL cluster on plain hosts, over SSH.
#[derive(Debug, Parser)]
#[command(
    name = "pgha-install",
    version,
    about,
    after_help = AFTER,
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    /// The inventory: hosts, their roles, a few choices (TOML)
    #[arg(value_name = "INVENTORY", required = true)]
    inventory: Option<PathBuf>,

    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,

    /// Print the differences and change nothing
    #[arg(long, global = true)]
    pub(crate) plan: bool,

    /// With --plan: exit with status 3 if there are differences
    #[arg(long, requires = "plan", global = true)]
    pub(crate) check: bool,

    /// Do not ask before something that disturbs a running cluster
    #[arg(long, short = 'y', global = true)]
    pub(crate) yes: bool,

    /// Accept unknown host keys and record them; a changed key is refused all the same
    #[arg(long, global = true)]
    pub(crate) accept_host_key: bool,

    /// A file whose first line is the password that sudo asks for on the hosts; without it you are asked
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) sudo_password_file: Option<PathBuf>,

    /// Where the pgha-agent, pgha-guard and pghactl to install are [default: beside pgha-install]
    #[arg(long, value_name = "DIRECTORY", global = true)]
    pub(crate) programs: Option<PathBuf>,

    /// Print events as JSON, one object per line
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

/// What to do in place of an installation.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// See whether the hosts are fit: everything that speaks against a run, and what disks and network can do
    Check {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,
    },
    /// Show how the hosts are: members, ZooKeeper, services, and what differs from the inventory
    Status {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,
    },
    /// Restart what pgha runs, one host after the other, the primary last and after it has handed over
    Restart {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Only these hosts
        #[arg(value_name = "HOST")]
        hosts: Vec<String>,

        /// Only what runs for this role; may be repeated
        #[arg(long, value_parser = ["postgres", "zookeeper", "haproxy", "archive"])]
        role: Vec<String>,
    },
    /// Reboot hosts, one after the other, the primary last and after it has handed over
    Reboot {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Only these hosts
        #[arg(value_name = "HOST")]
        hosts: Vec<String>,

        /// Only where a newer kernel or library waits for it
        #[arg(long)]
        needed: bool,
    },
    /// Bring PostgreSQL and all other packages that pgha uses to their newest minor versions, one host after the other
    Upgrade {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Only these hosts
        #[arg(value_name = "HOST")]
        hosts: Vec<String>,
    },
    /// Take hosts out of the cluster, and out of the inventory; their data stay there
    Remove {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Names of the hosts; they need not answer
        #[arg(value_name = "HOST", required = true)]
        hosts: Vec<String>,

        /// Remove databases, backups and the like as well
        #[arg(long)]
        with_data: bool,
    },
    /// Put another host in the place of one, which may be dead: with the same roles, in the cluster and in the inventory
    Replace {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// The host that goes
        old: String,

        /// The name of the host that comes
        new: String,

        /// Its address [default: its name]
        #[arg(long)]
        address: Option<String>,

        /// Its address for the other hosts, where that is another one
        #[arg(long, value_name = "ADDRESS")]
        cluster_address: Option<String>,
    },
    /// End the cluster: take from all hosts what was put there; data stay
    Destroy {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// The cluster's name, in place of the question for it; --yes is not enough
        #[arg(long)]
        name: Option<String>,

        /// Remove databases, backups and the like as well
        #[arg(long)]
        with_data: bool,
    },
    /// Give all hosts certificates of another authority, or other passwords, while the cluster goes on
    Rotate {
        /// The inventory: hosts, their roles, a few choices (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Only make the other authority known to the hosts, so that clients can learn of it; the next `rotate` goes on
        #[arg(long, conflicts_with_all = ["passwords", "role", "host_keys"])]
        announce: bool,

        /// In place of certificates: the passwords of the cluster's own roles, of REST, of the statistics and of ZooKeeper's administrator
        #[arg(long)]
        passwords: bool,

        /// In place of certificates: the password of this role, which owns databases; its clients need the new one from then on
        #[arg(long, value_name = "OWNER")]
        role: Vec<String>,

        /// In place of certificates: put on record which SSH host keys the hosts have now, and strike off those that they
        /// have no more
        #[arg(long, conflicts_with_all = ["passwords", "role"])]
        host_keys: bool,
    },
}

impl Cli {
    /// The inventory, wherever it stands on the command line.
    pub(crate) fn inventory(&self) -> &Path {
        match (&self.verb, &self.inventory) {
            (
                Some(
                    Verb::Check { inventory }
                    | Verb::Status { inventory }
                    | Verb::Restart { inventory, .. }
                    | Verb::Reboot { inventory, .. }
                    | Verb::Upgrade { inventory, .. }
                    | Verb::Remove { inventory, .. }
                    | Verb::Replace { inventory, .. }
                    | Verb::Destroy { inventory, .. }
                    | Verb::Rotate { inventory, .. },
                ),
                _,
            )
            | (None, Some(inventory)) => inventory,
            // clap has refused that.
            (None, None) => Path::new(""),
        }
    }

    /// How far to go.
    pub(crate) fn aim(&self) -> Aim {
        match &self.verb {
            Some(Verb::Check { .. }) => Aim::Check,
            Some(Verb::Status { .. }) => Aim::Status,
            _ if self.plan => Aim::Plan,
            _ => Aim::Apply,
        }
    }

    /// What is to be done to hosts that are as the inventory says.
    pub(crate) fn maintenance(&self) -> Option<Maintenance> {
        let (kind, hosts, roles) = match self.verb.as_ref()? {
            Verb::Restart { hosts, role, .. } => (Kind::Restart, hosts, role.as_slice()),
            Verb::Reboot { hosts, needed, .. } => (Kind::Reboot(*needed), hosts, &[][..]),
            Verb::Upgrade { hosts, .. } => (Kind::Upgrade, hosts, &[][..]),
            _ => return None,
        };
        let named = |role: &Role| roles.iter().any(|name| name == role.as_str());
        let all = [Role::Postgres, Role::Zookeeper, Role::Haproxy, Role::Archive];
        Some(Maintenance { kind, hosts: hosts.clone(), roles: all.into_iter().filter(named).collect() })
    }

    /// What hosts remember a run by.
    pub(crate) fn verb_name(&self) -> &'static str {
        match &self.verb {
            None => "apply",
            Some(Verb::Check { .. }) => "check",
            Some(Verb::Status { .. }) => "status",
            Some(Verb::Restart { .. }) => "restart",
            Some(Verb::Reboot { .. }) => "reboot",
            Some(Verb::Upgrade { .. }) => "upgrade",
            Some(Verb::Remove { .. }) => "remove",
            Some(Verb::Replace { .. }) => "replace",
            Some(Verb::Destroy { .. }) => "destroy",
            Some(Verb::Rotate { .. }) => "rotate",
        }
    }

    /// The cluster that is to end, as somebody has named it.
    pub(crate) fn named(&self) -> Option<&str> {
        match &self.verb {
            Some(Verb::Destroy { name, .. }) => name.as_deref(),
            _ => None,
        }
    }
}
