//! The arguments of `pgha-install`, and its help text.

use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand};
use pgha_behavior::Name;
use pgha_help::Generate;

use crate::engine::behavior::Acceptance;
use crate::operations::adopt::args::AdoptArgs;
use crate::operations::drill::args::DrillArgs;
use crate::operations::hosts::args::{DestroyArgs, RebootArgs, RemoveArgs, ReplaceArgs, RestartArgs};
use crate::operations::init::args::InitArgs;
use crate::operations::logs::args::LogsArgs;
use crate::operations::major::args::MajorArgs;
use crate::operations::monitoring::args::MonitoringArgs;
use crate::operations::packages::args::PackagesArgs;
use crate::operations::reclaim::args::ReclaimArgs;
use crate::operations::recover::args::RecoverArgs;
use crate::operations::report::args::ReportArgs;
use crate::operations::restore::args::RestoreArgs;
use crate::operations::rotate::args::RotateArgs;
use crate::operations::site::args::SiteVerb;
use crate::operations::{adopt, init, logs, major, monitoring, packages, reclaim, recover, report, site};

const AFTER_HELP: &str = "\
WHAT IT DOES
  Connects to every host of the inventory over SSH, compares its state with
  the inventory, prints a plan, applies it and verifies the cluster through
  HAProxy. Runs are idempotent: hosts that match the inventory are left
  unchanged. To resume an interrupted run, run the same command again.

FILES
  STEM is the inventory's path without `.toml`.
  STEM.secrets.toml   generated passwords; keep it with the inventory
  STEM.log            events of every run, one JSON object per line
  STEM.figures.json   the latest measurements of `check`
  STEM.drill.html     the report of the latest `drill`; also as .json
  STEM.report.tar.gz  the archive of the latest `report`
  STEM.pki/           the cluster CAs and the hosts' certificates
  STEM.recipients     public keys of age or SSH that you list here get
  STEM.secrets.age    an encrypted copy of the secrets and the PKI, for git
  STEM.toml.old       the inventory before a command changed it
  ~/.ssh/known_hosts  SSH host keys, unless ssh.known_hosts in the
                      inventory names another file

EXIT STATUS
  0  the cluster matches the inventory (--plan: the plan was printed)
  1  failed, declined or refused by a check; the message names host, step,
     cause and what to try
  2  invalid usage, inventory or binaries
  3  with --plan --check: there are differences
  4  some hosts failed, the others were updated; fix the cause and run
     again (status: the cluster needs attention; restore: the data is
     restored nevertheless)
  130  aborted by a second Ctrl-C

EXAMPLES
  pgha-install init --accept-host-key HOST...    write inventory.toml
  pgha-install check inventory.toml              run the preflight checks
  pgha-install inventory.toml                    install or update the cluster
  pgha-install status inventory.toml             show the state of the hosts
  pgha-install ctl inventory.toml why            run pghactl on a member
  pgha-install logs inventory.toml               show the last hour of all hosts
  pgha-install inventory.toml --plan             show what would change
  pgha-install inventory.toml --plan --check     the same for scripts
  pgha-install replace inventory.toml db1 db4    replace a failed host
  pgha-install recover inventory.toml db1 db2    most hosts are lost
  pgha-install restore inventory.toml --time T   point-in-time recovery
  pgha-install site switchover dr.toml           make dr the primary site
  pgha-install adopt inventory.toml              take over a running database
  pgha-install drill inventory.toml              prove failover
  pgha-install rotate inventory.toml             rotate the CA and certificates
  pgha-install rotate inventory.toml --passwords rotate the internal passwords
  pgha-install reclaim inventory.toml            get lost secrets and PKI back
  pgha-install inventory.toml --accept-host-key  connect to new hosts

docs/reference/inventory.md describes every section and key of the inventory.";

/// Install a highly available PostgreSQL cluster on plain hosts, over SSH.
#[derive(Debug, Parser)]
#[command(
    name = "pgha-install",
    version,
    about,
    after_help = AFTER_HELP,
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY", required = true)]
    inventory: Option<PathBuf>,

    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,

    /// Print the steps and differences, and change nothing
    #[arg(long, global = true)]
    pub(crate) plan: bool,

    /// With --plan: exit with status 3 if there are differences
    #[arg(long, requires = "plan", global = true)]
    pub(crate) check: bool,

    /// Do not prompt before changes that disrupt a running cluster
    #[arg(long, short = 'y', global = true)]
    pub(crate) yes: bool,

    /// Interrupt transactions through the pooler that would prevent a switchover or restart
    #[arg(long, global = true)]
    pub(crate) force: bool,

    /// Apply the inventory although it undoes changes of newer runs
    #[arg(long, global = true)]
    pub(crate) rollback: bool,

    /// Create declared databases and schemas that were dropped again, empty
    #[arg(long, global = true)]
    pub(crate) recreate: bool,

    /// Become the owner of the S3 repository, after every host of its cluster is permanently lost
    #[arg(long)]
    pub(crate) take_over_repository: bool,

    /// Take a repository out of use even if no other one can restore a part of the recovery window
    #[arg(long)]
    pub(crate) abandon_backups: bool,

    /// Make this primary site forget the other site, which is destroyed or permanently lost
    #[arg(long)]
    pub(crate) unpair: bool,

    /// Go ahead despite this difference in a new member's behavior; may be repeated
    #[arg(long, value_name = "NAME")]
    accept: Vec<Name>,

    /// Accept unknown host keys and record them; a changed key is still rejected
    #[arg(long, global = true)]
    pub(crate) accept_host_key: bool,

    /// Read the sudo password for the hosts from the first line of this file instead of prompting
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) sudo_password_file: Option<PathBuf>,

    /// Directory with the pgha-agent, pgha-guard and pghactl binaries [default: that of pgha-install]
    #[arg(long, value_name = "DIRECTORY", global = true)]
    pub(crate) programs: Option<PathBuf>,

    /// List every change and step of a long plan instead of a summary
    #[arg(long, short = 'v', global = true)]
    pub(crate) verbose: bool,

    /// Print events as JSON, one object per line
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

/// The commands other than an installation.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run the preflight checks, and measure disk and network latency
    Check {
        /// The inventory: hosts, their roles and cluster options (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,
    },
    /// Show the state of members, ZooKeeper and services, and differences from the inventory
    Status {
        /// The inventory: hosts, their roles and cluster options (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,
    },
    /// Check the inventory alone, without hosts or secrets
    Validate {
        /// The inventory: hosts, their roles and cluster options (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,
    },
    /// Run a pghactl command on a member, over SSH
    Ctl {
        /// The inventory: hosts, their roles and cluster options (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// The command with its options, such as `switchover --candidate db2`
        #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
        command: Vec<String>,
    },
    /// Show the logs of all hosts and services as one timeline
    #[command(after_help = logs::args::HELP)]
    Logs(LogsArgs),
    /// Collect what a bug report needs into one archive, without secrets
    #[command(after_help = report::args::HELP)]
    Report(ReportArgs),
    /// Restart services one host at a time; the primary goes last, after a switchover
    Restart(RestartArgs),
    /// Reboot hosts one at a time; the primary goes last, after a switchover
    Reboot(RebootArgs),
    /// Upgrade PostgreSQL and the other packages that pgha uses to their latest minor versions, one host at a time; or with --major, PostgreSQL to a new major version
    #[command(after_help = major::args::HELP)]
    Upgrade {
        /// The inventory: hosts, their roles and cluster options (TOML)
        #[arg(value_name = "INVENTORY")]
        inventory: PathBuf,

        /// Only these hosts
        #[arg(value_name = "HOST")]
        hosts: Vec<String>,
        #[command(flatten)]
        major: MajorArgs,
    },
    /// Remove hosts from the cluster and the inventory; their data is kept
    Remove(RemoveArgs),
    /// Replace a host, which may be down, with a new one that has the same roles; updates the inventory
    Replace(ReplaceArgs),
    /// Stop the cluster and uninstall pgha from all hosts; data is kept
    Destroy(DestroyArgs),
    /// Rotate the CA and all certificates, or passwords, without downtime
    Rotate(RotateArgs),
    /// Get lost secrets and certificates back from the hosts, and renew the rest without downtime
    #[command(after_help = reclaim::args::HELP)]
    Reclaim(ReclaimArgs),
    /// Rebuild the cluster around the survivors after most ZooKeeper servers are permanently lost
    #[command(after_help = recover::args::HELP)]
    Recover(RecoverArgs),
    /// Restore the cluster, a database, tables or a side copy to a point in time, or test that the backups restore
    Restore(Box<RestoreArgs>),
    /// Show two sites, switch over between them, promote one after a disaster, or let one rejoin
    #[command(subcommand, after_help = site::args::HELP)]
    Site(SiteVerb),
    /// Take over a running PostgreSQL server or Patroni cluster, with a way back
    #[command(after_help = adopt::args::HELP)]
    Adopt(AdoptArgs),
    /// Prove failover on this cluster: inject faults under a writing client, and report gaps and lost rows
    Drill(DrillArgs),
    /// Write the scrape configuration, alert rules and dashboard for Prometheus and Grafana
    #[command(after_help = monitoring::args::HELP)]
    Monitoring(MonitoringArgs),
    /// List the packages that the hosts need, or collect them for hosts without internet access
    #[command(after_help = packages::args::HELP)]
    Packages(PackagesArgs),
    /// Write a commented inventory with a sound layout for the given hosts, or for adopting a running server
    #[command(after_help = init::args::HELP)]
    Init(Box<InitArgs>),
    /// Print the JSON Schema of the inventory, for editors
    Schema,
    #[command(flatten)]
    Generate(Generate),
}

impl Cli {
    /// The path of the inventory, which is an argument of the verb if there is one.
    pub(crate) fn inventory(&self) -> &Path {
        match (&self.verb, &self.inventory) {
            (
                Some(
                    Verb::Check { inventory }
                    | Verb::Status { inventory }
                    | Verb::Validate { inventory }
                    | Verb::Ctl { inventory, .. }
                    | Verb::Logs(LogsArgs { inventory, .. })
                    | Verb::Report(ReportArgs { inventory, .. })
                    | Verb::Restart(RestartArgs { inventory, .. })
                    | Verb::Reboot(RebootArgs { inventory, .. })
                    | Verb::Upgrade { inventory, .. }
                    | Verb::Remove(RemoveArgs { inventory, .. })
                    | Verb::Replace(ReplaceArgs { inventory, .. })
                    | Verb::Destroy(DestroyArgs { inventory, .. })
                    | Verb::Rotate(RotateArgs { inventory, .. }),
                ),
                _,
            )
            | (None, Some(inventory)) => inventory,
            (Some(Verb::Reclaim(arguments)), _) => &arguments.inventory,
            (Some(Verb::Recover(arguments)), _) => &arguments.inventory,
            (Some(Verb::Restore(arguments)), _) => &arguments.inventory,
            (Some(Verb::Site(verb)), _) => verb.inventory(),
            (Some(Verb::Adopt(arguments)), _) => &arguments.inventory,
            (Some(Verb::Drill(arguments)), _) => &arguments.inventory,
            (Some(Verb::Monitoring(arguments)), _) => &arguments.inventory,
            (Some(Verb::Packages(arguments)), _) => &arguments.inventory,
            // clap rejects any other command line without an inventory.
            (Some(Verb::Init(_) | Verb::Schema | Verb::Generate(_)), _) | (None, None) => Path::new(""),
        }
    }

    pub(crate) fn acceptance(&self) -> Acceptance {
        let names = match &self.verb {
            None => &self.accept,
            Some(Verb::Replace(arguments)) => &arguments.accept,
            Some(Verb::Adopt(arguments)) => &arguments.accept,
            Some(Verb::Site(SiteVerb::Switchover { accept, .. })) => accept,
            Some(Verb::Upgrade { major, .. }) => &major.accept,
            Some(Verb::Recover(_)) => return Acceptance::Waived,
            Some(_) => return Acceptance::Unavailable,
        };
        Acceptance::Named(names.clone())
    }

    /// The verb's name in the hosts' run log.
    pub(crate) fn verb_name(&self) -> &'static str {
        match &self.verb {
            None => "apply",
            Some(
                Verb::Init(_)
                | Verb::Schema
                | Verb::Generate(_)
                | Verb::Validate { .. }
                | Verb::Ctl { .. }
                | Verb::Logs(_),
            ) => "local",
            Some(Verb::Check { .. }) => "check",
            Some(Verb::Status { .. }) => "status",
            Some(Verb::Report(_)) => "report",
            Some(Verb::Restart(_)) => "restart",
            Some(Verb::Reboot(_)) => "reboot",
            Some(Verb::Upgrade { major, .. }) => major.request().map_or("upgrade", |it| it.goal.verb()),
            Some(Verb::Remove(_)) => "remove",
            Some(Verb::Replace(_)) => "replace",
            Some(Verb::Destroy(_)) => "destroy",
            Some(Verb::Rotate(_)) => "rotate",
            Some(Verb::Reclaim(_)) => "reclaim",
            Some(Verb::Recover(_)) => "recover",
            Some(Verb::Restore(_)) => "restore",
            Some(Verb::Site(verb)) => verb.name(),
            Some(Verb::Adopt(arguments)) => arguments.goal().verb(),
            Some(Verb::Drill(_)) => "drill",
            Some(Verb::Monitoring(_)) => "monitoring",
            Some(Verb::Packages(_)) => "packages",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_verbs_that_move_accept_differences_and_yes_accepts_none() {
        let parse =
            |line: String| Cli::try_parse_from(format!("pgha-install {line}").split(' ')).map(|it| it.acceptance());
        for verb in ["i", "replace i a b", "adopt i --back", "site switchover i", "upgrade i --major"] {
            for (flags, expected) in [("--accept a:b --accept c:d", "a:b c:d"), ("--yes", "")] {
                let Ok(Acceptance::Named(names)) = parse(format!("{verb} {flags}")) else { panic!("{verb} {flags}") };
                assert_eq!(names.iter().map(Name::as_str).collect::<Vec<_>>().join(" "), expected);
            }
        }
        for verb in ["rotate i", "adopt i --finish", "site promote i", "upgrade i", "upgrade i --major --back"] {
            assert!(parse(verb.to_owned()).is_ok() && parse(format!("{verb} --accept a:b")).is_err(), "{verb}");
        }
        assert!(matches!(parse("recover i a".to_owned()), Ok(Acceptance::Waived)));
    }
}
