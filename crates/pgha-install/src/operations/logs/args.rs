//! The arguments of `logs`, of which `report` takes the selection too.

use std::path::PathBuf;

use clap::Args;
use jiff::{Span, SpanRelativeTo, Timestamp};
use pgha_core::restore::parse_time;

use super::entry::Level;

pub(crate) const HELP: &str = "\
EXAMPLES
  pgha-install logs inventory.toml                  the last hour, without routine
  pgha-install logs inventory.toml --follow --level warning
  pgha-install logs inventory.toml --since 7d --service postgres --grep 'DDL: drop'

Times are those of each host's clock, in UTC. The exit status is 4 if the
log of a host is missing or incomplete.";

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// The inventory: hosts, their roles and cluster options (TOML)
    #[arg(value_name = "INVENTORY")]
    pub(crate) inventory: PathBuf,

    #[command(flatten)]
    pub(crate) period: Period,

    /// Only this host; may be repeated
    #[arg(long)]
    pub(crate) host: Vec<String>,

    /// Only this service: agent, guard, postgres, zookeeper, haproxy, pgbouncer, keepalived, pgbackrest, backup, restore, ...; may be repeated
    #[arg(long)]
    pub(crate) service: Vec<String>,

    /// Only this level and higher ones [default: notice; with --grep, info]
    #[arg(long, value_enum)]
    pub(crate) level: Option<Level>,

    /// Only lines that contain this text, in any case
    #[arg(long, value_name = "TEXT")]
    pub(crate) grep: Option<String>,

    /// Keep printing new lines
    #[arg(long, short, conflicts_with = "until")]
    pub(crate) follow: bool,
}

/// Both ends are included.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Period {
    /// The start: an age such as 30m or 2d, or a time with a zone such as '2027-01-31 12:34+00'
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = time, allow_hyphen_values = true)]
    pub(crate) since: Timestamp,

    /// The end, in the same notation
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    pub(crate) until: Option<Timestamp>,
}

fn time(text: &str) -> Result<Timestamp, String> {
    match text.parse::<Span>().and_then(|age| age.abs().to_duration(SpanRelativeTo::days_are_24_hours())) {
        Ok(age) => Timestamp::now().checked_sub(age).map_err(|error| error.to_string()),
        Err(_) => parse_time(text).map_err(|error| format!("{error}; or give an age, such as 30m or 2d")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_an_age_or_has_a_zone() {
        let hours = |text: &str| {
            let then = time(text).unwrap();
            Timestamp::now().duration_since(then).as_hours()
        };
        assert_eq!(["90m", "-3h", "2d"].map(hours), [1, 3, 48]);
        assert_eq!(time("2027-01-31 12:34+01"), Ok("2027-01-31T11:34:00Z".parse().unwrap()));
        assert!(time("2027-01-31 12:34").is_err() && time("soon").is_err());
    }
}
