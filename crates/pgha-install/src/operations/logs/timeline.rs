//! Reads the journals of several hosts at once, and merges them by time. It holds one line of each.

use std::io::{self, Write as _};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use jiff::{SignedDuration, Timestamp};
use pgha_commands::logs::unit_options;
use pgha_inventory::model::{Cluster, Host};
use pgha_ssh::quote;

use super::args::Period;
use super::entry::{Entry, FIELDS, Level, Parser, printable};
use crate::engine::command::context::Context;
use crate::engine::command::error::CommandError;
use crate::host::json_lines::JsonLines;
use crate::host::remote::Remote;

/// A host with a hung disk holds the others back for this long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Before a host that was lost during `--follow` is tried again.
const PAUSE: Duration = Duration::from_secs(5);

/// The journal's resolution.
const TICK: SignedDuration = SignedDuration::from_micros(1);

/// Which lines are wanted.
pub(crate) struct Selection<'a> {
    pub(crate) services: &'a [String],
    pub(crate) level: Level,
    /// In lower case.
    pub(crate) text: String,
}

/// The hosts that could not be read, with the cause.
#[derive(Default)]
pub(crate) struct Problems(pub(crate) Vec<String>);

impl Problems {
    /// Prints it at once, on standard error.
    pub(crate) fn add(&mut self, host: &str, why: &str) {
        self.0.push(warn(host, why));
    }
}

fn warn(host: &str, why: &str) -> String {
    let problem = printable(&format!("{host}: {why}"));
    let _closed = writeln!(io::stderr(), "warning: {problem}");
    problem
}

/// Logs in to those hosts that allow it.
pub(crate) async fn connect<'a>(
    context: &Context,
    cluster: &Cluster,
    hosts: impl Iterator<Item = &'a Host>,
    problems: &mut Problems,
) -> Result<Vec<Remote<'a>>, CommandError> {
    let mut remotes = Vec::new();
    for (host, attempt) in join_all(hosts.map(|host| async move { (host, context.log_in(cluster, host).await) })).await
    {
        match attempt? {
            Ok(session) => remotes.push(Remote { host, session }),
            Err(error) => problems.add(host.name.as_str(), &error.to_string()),
        }
    }
    Ok(remotes)
}

/// The wanted lines of one host.
struct Journal<'a> {
    lines: JsonLines,
    parser: Parser,
    selection: &'a Selection<'a>,
}

impl<'a> Journal<'a> {
    async fn open(
        remote: &Remote<'_>,
        selection: &'a Selection<'a>,
        period: Period,
        follows: bool,
    ) -> Result<Self, String> {
        let time = |at: Timestamp| format!("@{}", at.max(Timestamp::UNIX_EPOCH).strftime("%s.%6f"));
        // journalctl fails if it has only patterns, and the host has no such unit.
        let mut options = vec!["--unit=pgha".to_owned(), format!("--since={}", time(period.since))];
        options.extend(period.until.map(|until| format!("--until={}", time(until))));
        options.extend(follows.then(|| "--follow".to_owned()));
        options.extend(unit_options(selection.services).iter().map(|option| quote(option)));
        let command =
            format!("journalctl --quiet --all --no-tail --output=json --output-fields={FIELDS} {}", options.join(" "));
        let timeout = if follows { Duration::MAX } else { TIMEOUT };
        let lines = Box::pin(JsonLines::start(&remote.session, &command, timeout)).await?;
        Ok(Self { lines, parser: Parser::new(remote.name()), selection })
    }

    async fn next(&mut self) -> Result<Option<Entry>, String> {
        let Selection { level, text, .. } = self.selection;
        let is_wanted = |entry: &Entry| entry.level >= *level && entry.message.to_lowercase().contains(text.as_str());
        while let Some(fields) = self.lines.next().await? {
            if let Some(entry) = self.parser.parse(&fields).filter(is_wanted) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }
}

/// Passes the lines of `period` to `print`, oldest first.
pub(crate) async fn merge(
    remotes: &[Remote<'_>],
    selection: &Selection<'_>,
    period: Period,
    problems: &mut Problems,
    mut print: impl FnMut(&Entry) -> io::Result<()>,
) -> io::Result<()> {
    let starts = remotes.iter().map(|remote| async move {
        let mut journal = Journal::open(remote, selection, period, false).await?;
        Ok::<_, String>(journal.next().await?.map(|entry| (entry, journal, remote)))
    });
    let mut heads: Vec<(Entry, Journal<'_>, &Remote<'_>)> = Vec::new();
    for (remote, start) in remotes.iter().zip(join_all(starts).await) {
        heads.extend(start.map_err(|why| problems.add(&remote.name(), &why)).ok().flatten());
    }
    while let Some(oldest) = (0..heads.len()).min_by_key(|index| heads[*index].0.time) {
        let (entry, journal, remote) = &mut heads[oldest];
        print(entry)?;
        match journal.next().await.map_err(|why| problems.add(&remote.name(), &why)) {
            Ok(Some(next)) => *entry = next,
            Ok(None) | Err(()) => drop(heads.remove(oldest)),
        }
    }
    Ok(())
}

/// Passes the lines after `start` to `print` as they arrive, until that fails. A host that reboots continues where it has stopped.
pub(super) async fn follow(
    remotes: &[Remote<'_>],
    selection: &Selection<'_>,
    start: Timestamp,
    print: &impl Fn(&Entry) -> io::Result<()>,
) -> io::Result<()> {
    try_join_all(remotes.iter().map(|remote| follow_host(remote, selection, start, print))).await.map(drop)
}

async fn follow_host(
    remote: &Remote<'_>,
    selection: &Selection<'_>,
    mut last: Timestamp,
    print: &impl Fn(&Entry) -> io::Result<()>,
) -> io::Result<()> {
    loop {
        let period = Period { since: last.checked_add(TICK).unwrap_or(last), until: None };
        if let Ok(mut journal) = Journal::open(remote, selection, period, true).await {
            while let Ok(Some(entry)) = journal.next().await {
                last = entry.time;
                print(&entry)?;
            }
            warn(&remote.name(), "its log has stopped; reconnecting");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::host::test_server;

    /// The test server runs commands on this machine, so a script stands in for `journalctl`.
    async fn host_with<'a>(host: &'a Host, directory: &std::path::Path, script: &str) -> Remote<'a> {
        let bin = directory.join(host.name.as_str());
        std::fs::create_dir(&bin).unwrap();
        std::fs::write(bin.join("journalctl"), format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(bin.join("journalctl"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let session = test_server::connect().await.exporting("PATH", &format!("{}:/usr/bin:/bin", bin.display()));
        Remote { host, session }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_lines_of_all_hosts_come_in_order_and_a_failed_host_is_named() {
        let hosts = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }, \
                     { name = 'b', roles = ['postgres'] }, { name = 'c', roles = ['postgres'] }]";
        let (cluster, directory) = (pgha_inventory::parse("t", hosts).unwrap(), tempfile::tempdir().unwrap());
        let lines = |times: &str, text: &str| {
            format!(r#"seq {times} | sed 's/.*/{{"__REALTIME_TIMESTAMP":"&","MESSAGE":"{text} &"}}/'"#)
        };
        let scripts = [
            lines("1 2 9999", "WARN Odd"),
            format!("{}; {}", lines("2 2 10000", "ERROR Even"), lines("10001 10009", "INFO even")),
            "printf 'Failed to \\033[2Jread\\n' >&2; exit 1".to_owned(),
        ];
        let mut remotes = Vec::new();
        for (host, script) in cluster.hosts.iter().zip(scripts) {
            remotes.push(host_with(host, directory.path(), &script).await);
        }
        for (text, step) in [("", 1), ("even", 2)] {
            let selection = Selection { services: &[], level: Level::Warning, text: text.to_owned() };
            let (mut times, mut problems) = (Vec::new(), Problems::default());
            let collect = |entry: &Entry| {
                times.push(usize::try_from(entry.time.as_microsecond()).unwrap());
                Ok(())
            };
            let period = Period { since: Timestamp::UNIX_EPOCH, until: None };
            Box::pin(merge(&remotes, &selection, period, &mut problems, collect)).await.unwrap();
            assert!(times.into_iter().eq((step..=10_000).step_by(step)));
            assert_eq!(problems.0, [r"c: Failed to \u{1b}[2Jread"]);
        }
    }
}
