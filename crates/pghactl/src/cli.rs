//! The command line.

use std::path::PathBuf;

use clap::{Arg, Args, Parser, Subcommand, ValueEnum};
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Millis;
use pgha_help::Generate;

use crate::config_key::Assignment;
use crate::table::Format;

const FILES: &str = "\
Files:
  /etc/pgha/pghactl.toml   cluster = \"main\"             the cluster's name
                           agents = [\"db1:8008\", …]     the agents to query
                           secrets_file = \"…\"           another path for secrets.toml
  /etc/pgha/secrets.toml   rest_username and rest_password, for commands that make changes;
                           readable by root and postgres

Exit status:
  0  success
  1  failure: no agent responded, the request was rejected, or you declined the prompt
  2  invalid command line or configuration file

Examples:
  pghactl list -W                                watch the cluster
  sudo pghactl switchover --candidate db2        make db2 the primary
  pghactl why                                    explain the cluster's state
  sudo pghactl config set postgresql.parameters.work_mem=64MB synchronous_node_count=2";

/// Inspect and manage a pgha cluster
#[derive(Debug, Parser)]
#[command(
    name = "pghactl",
    version = env!("PGHA_VERSION"),
    after_long_help = FILES,
    max_term_width = 100,
    subcommand_required = true,
    arg_required_else_help = true,
    long_about = "Inspect and manage a pgha cluster.\n\n\
        pghactl uses the REST API of the agents, and runs on any host that can reach one of them. It queries all agents \
        in parallel and shows the state from the one that had contact with ZooKeeper most recently. Unreachable agents \
        are reported on standard error."
)]
pub(crate) struct Cli {
    /// Configuration file
    #[arg(short, long, global = true, value_name = "FILE", env = "PGHACTL_CONFIG")]
    pub(crate) config: Option<PathBuf>,

    /// Query this agent instead of those in the configuration file; can be repeated
    #[arg(short, long, global = true, value_name = "HOST:PORT")]
    pub(crate) agent: Vec<String>,

    #[command(subcommand)]
    pub(crate) command: Command,
}

/// All commands use the global flags, except for those that query no agent.
pub(crate) fn shown(command: &str, flag: Arg) -> Option<Arg> {
    (!Generate::has_subcommand(command)).then_some(flag)
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the members with their role, state and replication lag
    List(List),
    /// Show the members as a replication tree
    Topology(Watch),
    /// Explain the state of the cluster and of each member, with findings and advice
    Why(Why),
    /// Show the sessions, waits, blocking trees and costliest statements of all members
    #[command(long_about = "Show the sessions, waits, blocking trees and costliest statements of all members.\n\n\
        In a terminal it refreshes until Ctrl-C, and shows what statements have used since the previous sample. In a \
        pipe it prints once, with their totals. Idle sessions and pgha's own are listed only if they block another or \
        wait for a lock. Queries can contain data, so it needs the password, as commands that make changes do.")]
    Top(Top),
    /// List the transactions discarded when a former primary rejoined, and where their WAL is saved
    #[command(
        long_about = "List the transactions discarded when a former primary rejoined, and where their WAL is saved.\n\n\
        A partitioned primary can commit transactions that no standby receives. They are discarded when it rejoins, and \
        their WAL is saved in a directory on its host. In synchronous mode they were not acknowledged to clients."
    )]
    Discarded(Discarded),
    /// List the backups, the recovery window of each timeline, and the last restore test
    Backups(Backups),
    /// Take a backup now, and show its progress
    #[command(long_about = "Take a backup now, and show its progress.\n\n\
        The archive host takes a differential backup in each repository, or a full one with --full or if there is none \
        yet. It copies the files from a healthy standby, or else from the primary. The backup continues if this command \
        is interrupted. The exit status is 0 if every repository has a new backup.")]
    Backup(Backup),
    /// Make a standby the primary of a healthy cluster, without data loss
    #[command(long_about = "Make a standby the primary of a healthy cluster, without data loss.\n\n\
        The primary stops accepting writes, waits until the standby has received all WAL, and steps down. Without \
        --candidate, the cluster chooses an eligible standby. The members are listed before and after.\n\n\
        Clients of the pooler wait during the switchover, and their open transactions finish first. If one takes too \
        long, the switchover is refused and the transaction is named, unless --force is given.")]
    Switchover(Switchover),
    /// Promote a standby if there is no healthy primary; can lose commits
    #[command(long_about = "Promote a standby if there is no healthy primary.\n\n\
        Use this if the cluster does not fail over automatically. If the candidate is not a synchronous standby, \
        acknowledged commits that it has not received are lost. If the primary is healthy, use `switchover`.")]
    Failover(Failover),
    /// Suspend automatic failover for maintenance
    #[command(long_about = "Suspend automatic failover for maintenance, until `resume`.\n\n\
        No standby is promoted, started, rewound or cloned automatically. Running standbys still follow the primary. \
        The primary is still fenced if its lease expires, and restarted if PostgreSQL crashes. A switchover needs \
        --candidate during a pause.")]
    Pause,
    /// Resume automatic failover
    Resume,
    /// Let a primary whose commits wait for a missing standby continue without one
    #[command(long_about = "Let a primary whose commits wait for a missing standby continue without one.\n\n\
        Waiting commits complete, and commits are stored on the primary's host only. No automatic failover is possible \
        meanwhile. Strict mode applies again as soon as a standby is synchronous, or another member is the primary.")]
    ContinueAlone {
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Reinitialize a standby from a new base backup
    #[command(long_about = "Reinitialize a standby from a new base backup.\n\n\
        The base backup is created beside the old data directory, so the disk needs space for both. The old directory \
        is removed once the standby streams. Data that only this member had is then lost, except for the WAL that \
        `pghactl discarded` lists.")]
    Reinit(Reinit),
    /// Restart PostgreSQL on one member, or on all members in turn
    #[command(long_about = "Restart PostgreSQL on one member, or on all members in turn.\n\n\
        --cluster restarts the asynchronous standbys, then the synchronous ones, and then switches over, which restarts \
        the former primary as a standby. If max_connections is lowered, or another parameter that must be at least as \
        high on a standby, the primary is instead restarted first, in place. Each step waits until all members run and \
        stream, with as many synchronous standbys as before. If that takes longer than --timeout, the command reports \
        the cause and the remaining members, and exits with status 1.\n\n\
        Open transactions through the pooler finish before each restart or switchover. If one takes too long, the \
        command stops and names the transaction, unless --force is given.")]
    Restart(Restart),
    /// Wait until the cluster is healthy: all members run and stream, with a synchronous standby if configured
    Wait(Wait),
    /// Show or change the cluster settings
    #[command(subcommand)]
    Config(Config),
    /// Manage PgBouncer on all balancers
    #[command(subcommand)]
    Pooler(Pooler),
    /// Show the timeline history, and who requested each switchover, setting and restore
    History(History),
    /// Show the versions of pghactl, the agents and PostgreSQL
    Version,
    #[command(flatten)]
    Generate(Generate),
}

/// Arguments of `history`.
#[derive(Debug, Args)]
pub(crate) struct History {
    /// Show the steps of each member's last promotion, in milliseconds since the previous primary last renewed its lease
    #[arg(long)]
    pub(crate) timing: bool,
    /// Show only the requests, and all that are stored; formats other than `pretty` show them only with this flag
    #[arg(long, conflicts_with = "timing")]
    pub(crate) requests: bool,
    #[command(flatten)]
    pub(crate) output: Output,
}

/// How rows are printed.
#[derive(Debug, Args)]
pub(crate) struct Output {
    /// Output format
    #[arg(short, long, value_enum, default_value = "pretty")]
    pub(crate) format: Format,
}

/// Whether to print again and again.
#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// Refresh every 2 seconds
    #[arg(short = 'W')]
    pub(crate) every_two_seconds: bool,

    /// Refresh at this interval
    #[arg(short, long, value_name = "SECONDS", conflicts_with = "every_two_seconds", value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) watch: Option<u64>,
}

impl Watch {
    /// Time between two prints; `None`: print once.
    pub(crate) fn pause(&self) -> Option<Millis> {
        let two = self.every_two_seconds.then_some(2);
        self.watch.or(two).map(Millis::from_secs)
    }
}

/// `pghactl list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Show the columns for restarts and tags even if they are empty
    #[arg(short, long)]
    pub(crate) extended: bool,

    #[command(flatten)]
    pub(crate) output: Output,

    #[command(flatten)]
    pub(crate) watch: Watch,
}

/// `pghactl why`.
#[derive(Debug, Args)]
pub(crate) struct Why {
    /// Only this member
    #[arg(value_parser = node_name)]
    pub(crate) member: Option<NodeName>,

    /// Also show each member's epoch, lease, watchdog, ZooKeeper session and local parameters
    #[arg(short, long)]
    pub(crate) verbose: bool,

    /// Output format
    #[arg(short, long, value_enum, default_value = "pretty")]
    pub(crate) format: Prose,
}

/// `pghactl top`.
#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Only this member
    #[arg(value_parser = node_name)]
    pub(crate) member: Option<NodeName>,

    /// Refresh at this interval
    #[arg(short, long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) watch: u64,

    /// Print one complete sample as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// How sentences are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Prose {
    /// Text for people
    Pretty,
    /// JSON for programs
    Json,
}

/// `pghactl backups`.
#[derive(Debug, Args)]
pub(crate) struct Backups {
    /// Output format
    #[arg(short, long, value_enum, default_value = "pretty")]
    pub(crate) format: Prose,
}

/// `pghactl discarded`.
#[derive(Debug, Args)]
pub(crate) struct Discarded {
    /// Only this member
    #[arg(value_parser = node_name)]
    pub(crate) member: Option<NodeName>,

    /// List each transaction with its commit time and the tables that it changed
    #[arg(short, long)]
    pub(crate) transactions: bool,
}

/// `pghactl backup`.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Take a full backup instead of a differential one
    #[arg(long)]
    pub(crate) full: bool,
}

/// `pghactl switchover`.
#[derive(Debug, Args)]
pub(crate) struct Switchover {
    /// The standby to promote
    #[arg(long, value_name = "MEMBER", value_parser = node_name)]
    pub(crate) candidate: Option<NodeName>,

    /// Schedule the switchover, for example for 2026-01-01T03:00:00+00:00
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<String>,

    /// Cancel the scheduled switchover
    #[arg(long, conflicts_with_all = ["candidate", "at"])]
    pub(crate) cancel: bool,

    /// Interrupt a running rewind, and transactions through the pooler that outlast the drain, instead of giving up; skip
    /// prewarming; implies --yes
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) force: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// `pghactl failover`.
#[derive(Debug, Args)]
pub(crate) struct Failover {
    /// The standby to promote
    #[arg(long, value_name = "MEMBER", value_parser = node_name)]
    pub(crate) candidate: NodeName,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// `pghactl reinit`.
#[derive(Debug, Args)]
pub(crate) struct Reinit {
    /// The standby
    #[arg(value_parser = node_name)]
    pub(crate) member: NodeName,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// `pghactl restart`.
#[derive(Debug, Args)]
pub(crate) struct Restart {
    /// The member
    #[arg(value_parser = node_name, required_unless_present = "cluster")]
    pub(crate) member: Option<NodeName>,

    /// Rolling restart of all members
    #[arg(long, conflicts_with_all = ["member", "role", "older_than", "at", "cancel"])]
    pub(crate) cluster: bool,

    /// Only if a parameter change is pending a restart
    #[arg(long)]
    pub(crate) pending: bool,

    /// Only if the member has this role
    #[arg(long, value_name = "ROLE", value_parser = ["primary", "replica", "standby_leader"])]
    pub(crate) role: Option<String>,

    /// Only if the running PostgreSQL is older than this version, such as 15.8
    #[arg(long, value_name = "VERSION")]
    pub(crate) older_than: Option<String>,

    /// Timeout, such as 90s or 5min; with --cluster, per step. By default, the command waits as long as there is progress
    #[arg(long, value_name = "DURATION")]
    pub(crate) timeout: Option<Millis>,

    /// With --cluster: how long the cluster must be healthy before the next step
    #[arg(long, value_name = "DURATION", default_value = "5s", conflicts_with = "member")]
    pub(crate) settle: Millis,

    /// With --cluster: how long to wait for a healthy cluster before the first step [default: --settle]
    #[arg(long, value_name = "DURATION", conflicts_with = "member")]
    pub(crate) wait: Option<Millis>,

    /// Schedule the restart, for example for 2026-01-01T03:00:00+00:00; conditions are checked at that time
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<String>,

    /// Cancel the scheduled restart
    #[arg(long, conflicts_with_all = ["pending", "role", "older_than", "timeout", "at"])]
    pub(crate) cancel: bool,

    /// Interrupt transactions through the pooler that outlast the drain, instead of giving up; implies --yes
    #[arg(long, conflicts_with = "cancel")]
    pub(crate) force: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// `pghactl wait`.
#[derive(Debug, Args)]
pub(crate) struct Wait {
    /// Timeout [default: 2min, extended while a standby is catching up]
    #[arg(long, value_name = "DURATION")]
    pub(crate) timeout: Option<Millis>,

    /// How long the cluster must stay healthy
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    pub(crate) settle: Millis,
}

/// `pghactl pooler`.
#[derive(Debug, Subcommand)]
pub(crate) enum Pooler {
    /// Replace the server connections, without disconnecting clients
    #[command(long_about = "Replace the server connections, without disconnecting clients.\n\n\
        Idle connections close at once, and the others after their transaction or, with session pooling, their session. \
        Use this after changing the settings or login privileges of a role or database, and before dropping, renaming \
        or copying a database.")]
    Reconnect {
        /// Only the connections to this database
        database: Option<String>,
    },
}

/// `pghactl config`.
#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Print the settings as JSON
    Show,
    /// Change settings atomically
    #[command(long_about = "Change settings atomically.\n\n\
        KEY is the dotted path of a setting, such as maximum_lag_on_failover or postgresql.parameters.work_mem. VALUE is \
        parsed as JSON if possible, and is a string otherwise; null removes the setting. Numbers can have a unit: \
        maximum_lag_on_failover=16MB, member_slots_ttl=30min.\n\n\
        Names, types, ranges and units are validated, as is whether PostgreSQL would start. If any setting is invalid, \
        nothing is changed, and each error is listed with the expected value. Risky values are accepted with a warning.")]
    Set {
        /// The settings to change
        #[arg(required = true, value_name = "KEY=VALUE")]
        assignments: Vec<Assignment>,
    },
}

fn node_name(text: &str) -> Result<NodeName, String> {
    NodeName::try_from(text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn released_command_line() {
        pgha_interface::check("pghactl-cli", pgha_interface::command_line(pgha_help::accepted(Cli::command(), shown)));
    }

    #[test]
    fn watching_has_two_spellings() {
        let pause = |arguments: &[&str]| match Cli::try_parse_from(arguments).map(|cli| cli.command) {
            Ok(Command::List(list)) => Ok(list.watch.pause()),
            other => Err(format!("{other:?}")),
        };
        assert_eq!(pause(&["pghactl", "list"]), Ok(None));
        assert_eq!(pause(&["pghactl", "list", "-W"]), Ok(Some(Millis(2000))));
        assert_eq!(pause(&["pghactl", "list", "--watch", "5"]), Ok(Some(Millis(5000))));
        assert!(pause(&["pghactl", "list", "-W", "-w", "5"]).is_err());
        assert!(pause(&["pghactl", "list", "-w", "0"]).is_err());
    }
}
