//! `pgha-agent logs`: `journalctl` with only those options that an operator account may use as root.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use clap::Args;

#[derive(Debug, Args)]
pub struct Arguments {
    /// Only these services, such as agent, postgres or haproxy.
    services: Vec<String>,
    /// The start, in the notation of journalctl.
    #[arg(long, value_name = "TIME", default_value = "-1h", allow_hyphen_values = true)]
    since: String,
    /// The end.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Keep printing new entries.
    #[arg(long, short)]
    follow: bool,
}

impl Arguments {
    fn options(&self) -> Vec<String> {
        // A pager could start a root shell.
        let mut options = vec!["--no-pager".to_owned(), "--no-tail".to_owned(), format!("--since={}", self.since)];
        options.extend(self.until.iter().map(|until| format!("--until={until}")));
        options.extend(self.follow.then(|| "--follow".to_owned()));
        options.extend(pgha_commands::logs::unit_options(&self.services));
        options
    }
}

pub fn run(arguments: &Arguments) -> anyhow::Result<()> {
    Err(anyhow::Error::new(Command::new("journalctl").args(arguments.options()).exec())
        .context("cannot run journalctl"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_argument_selects_another_unit_or_option() {
        let services = ["haproxy", "ssh", "*"].map(str::to_owned).into();
        let options = Arguments { services, since: "--rotate".to_owned(), until: None, follow: false }.options();
        assert_eq!(options[2..], ["--since=--rotate", "--unit=haproxy", "--unit=pgha-ssh*", "--unit=pgha-**"]);
    }
}
