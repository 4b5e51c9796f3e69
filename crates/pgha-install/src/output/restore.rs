//! What `pgha-install restore` reports, as data and as text.

use jiff::Timestamp;
use pgha_core::restore::{TestResult, format_time};
use serde::Serialize;

/// The width of the progress bar, in characters.
const BAR: u64 = 24;

/// How a member restores a copy.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct RestorePlan {
    /// The member.
    pub host: String,
    /// Where recovery stops.
    pub target: String,
    /// The label of the backup.
    pub backup: String,
    /// The number of its repository.
    pub repository: u32,
    /// When it ended.
    pub backup_ended: Timestamp,
    /// The size of its data.
    pub backup_bytes: u64,
    /// About how much WAL is replayed.
    pub wal_bytes: u64,
    /// The timeline that recovery follows.
    pub timeline: u32,
    /// The data directory of the copy.
    pub directory: String,
    /// The disk space that the copy needs.
    pub needed_bytes: u64,
    /// The disk space that it may use.
    pub available_bytes: u64,
}

/// How far a copy has come.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct RestoreProgress {
    /// The member.
    pub host: String,
    /// What it is doing.
    pub step: &'static str,
    /// Bytes restored and replayed.
    pub done_bytes: u64,
    /// Bytes to restore and replay.
    pub total_bytes: u64,
    /// The estimated time left.
    pub remaining_seconds: Option<u64>,
}

/// A copy that has reached its target.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct RestoredCopy {
    /// The member.
    pub host: String,
    /// Where recovery has stopped.
    pub lsn: Option<String>,
    /// When the last replayed transaction committed.
    pub last_commit: Option<Timestamp>,
    /// Its transaction ID.
    pub last_xid: Option<u64>,
    /// When the first transaction that was not replayed committed.
    pub next_commit: Option<Timestamp>,
    /// Its transaction ID.
    pub next_xid: Option<u64>,
    /// The shell command that connects to the copy, on its host.
    pub psql: String,
}

/// What the cluster loses if a copy becomes its primary. What is unknown is `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct RestoreLoss {
    /// The time from the target until now.
    pub seconds: Option<u64>,
    /// The primary's WAL after the target.
    pub wal_bytes: Option<u64>,
    /// The transactions that wrote after the target, including those that were rolled back.
    pub transactions: Option<u64>,
    /// The primary's logical replication slots.
    pub logical_slots: Option<Vec<String>>,
    /// Whether the copy is on a timeline that an earlier restore has abandoned.
    pub is_other_branch: bool,
}

/// A copy in the report of `status`.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct SideCopy {
    /// The member.
    pub host: String,
    /// The option that names its target.
    pub target: String,
    /// `restoring`, `replaying`, `ready`, `stopped`, `promoted` or `failed`.
    pub state: &'static str,
    /// Whether it has taken the place of the member's data.
    pub in_place: bool,
    /// When it was requested.
    pub started: Timestamp,
}

impl RestorePlan {
    pub(super) fn render(&self) -> String {
        let Self { host, target, backup, repository, timeline, directory, .. } = self;
        let (ended, data) = (format_time(self.backup_ended), size(self.backup_bytes));
        let (needed, available) = (size(self.needed_bytes), size(self.available_bytes));
        [
            format!("Restore on {host} to {target}:"),
            format!("  Backup       {backup} in repo{repository}, {data}, finished {ended}"),
            format!("  WAL          about {} on timeline {timeline}", size(self.wal_bytes)),
            format!("  Disk space   {needed} needed and {available} available in {directory}"),
        ]
        .join("\n")
    }
}

impl RestoreProgress {
    pub(super) fn bar(&self) -> String {
        let filled = self.share_of(BAR);
        format!("[{}]", (0..BAR).map(|cell| if cell < filled { '=' } else { ' ' }).collect::<String>())
    }

    pub(super) fn render(&self) -> String {
        let (done, total) = (size(self.done_bytes), size(self.total_bytes));
        let left = self.remaining_seconds.map(|seconds| format!(", about {} left", duration(seconds.max(1))));
        format!("{}% ({done} of {total}), {}{}", self.share_of(100), self.step, left.unwrap_or_default())
    }

    fn share_of(&self, whole: u64) -> u64 {
        self.done_bytes.saturating_mul(whole).checked_div(self.total_bytes).unwrap_or(0)
    }
}

impl RestoredCopy {
    pub(super) fn render(&self) -> String {
        let commit = |time: Option<Timestamp>, xid: Option<u64>| {
            let xid = xid.map(|xid| format!(" (transaction {xid})")).unwrap_or_default();
            time.map(|time| format!("{}{xid}", format_time(time)))
        };
        let lsn = self.lsn.as_ref().map(|lsn| format!(" at LSN {lsn}")).unwrap_or_default();
        let last = commit(self.last_commit, self.last_xid).unwrap_or_else(|| "none since the backup".to_owned());
        let next = commit(self.next_commit, self.next_xid).map(|next| format!("\n  First commit left out  {next}"));
        format!(
            "The copy on {} has reached the target{lsn}:\n  Last replayed commit   {last}{}\n  To read it, run there  {}",
            self.host,
            next.unwrap_or_default(),
            self.psql
        )
    }
}

impl RestoreLoss {
    pub(super) fn render(&self) -> String {
        let mut lines = vec!["Making the copy the primary discards:".to_owned()];
        lines.push(match self.seconds {
            _ if self.is_other_branch => {
                "all commits on the current timeline since it diverged from the copy's timeline".to_owned()
            }
            Some(seconds) => format!("all later commits: those of the last {}", duration(seconds)),
            None => "all later commits".to_owned(),
        });
        lines.extend(self.wal_bytes.map(|bytes| format!("{} of WAL", size(bytes))));
        lines.extend(self.transactions.map(|count| format!("write transactions: about {count}")));
        lines.extend(match self.logical_slots.as_deref() {
            Some([]) => None,
            Some(slots) => Some(format!("the logical replication slots {}", slots.join(", "))),
            None => Some("all logical replication slots (no primary could list them)".to_owned()),
        });
        lines.push("the contents of unlogged tables, which backups do not hold".to_owned());
        lines.join("\n  ")
    }
}

impl SideCopy {
    pub(super) fn render(&self) -> String {
        let Self { host, target, state, in_place, started } = self;
        let kind = if *in_place { "a restore in place" } else { "a side copy" };
        format!("{host} has {kind} for {target} ({state}, requested {started:.0}); `restore --remove-copy` removes it.")
    }
}

pub(super) fn render_test(test: &TestResult) -> String {
    let backup = test.backup.as_ref().map(|label| format!(", backup {label}")).unwrap_or_default();
    let repository = test.repository.map(|number| format!(", repo{number}")).unwrap_or_default();
    let run =
        format!("{:.0} on {}, {}{repository}{backup}", test.started, test.member, duration(test.duration_seconds));
    match &test.failure {
        None => format!("The last restore test passed ({run})."),
        Some(why) => format!("The last restore test FAILED ({run}): {why}"),
    }
}

/// `1.5 GiB`.
pub(crate) fn size(bytes: u64) -> String {
    bytesize::ByteSize(bytes).to_string()
}

pub(super) fn duration(seconds: u64) -> String {
    match seconds {
        ..60 => format!("{seconds} s"),
        60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3600..86400 => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{} d {} h", seconds / 86400, seconds % 86400 / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_has_a_bar_and_an_estimate() {
        let (host, step) = ("db3".to_owned(), "replaying WAL");
        let half =
            RestoreProgress { host, step, done_bytes: 1 << 30, total_bytes: 2 << 30, remaining_seconds: Some(75) };
        assert_eq!(half.bar(), "[============            ]");
        assert_eq!(half.render(), "50% (1.0 GiB of 2.0 GiB), replaying WAL, about 1 min 15 s left");
        let unknown = RestoreProgress { done_bytes: 0, total_bytes: 0, remaining_seconds: None, ..half };
        assert_eq!(unknown.render(), "0% (0 B of 0 B), replaying WAL");
    }

    #[test]
    fn unknown_losses_are_not_reported_as_none() {
        let text = RestoreLoss::default().render();
        assert!(text.contains("all later commits\n  all logical replication slots"), "{text}");
        let slots = Some(vec!["cdc".to_owned()]);
        let text = RestoreLoss { seconds: Some(90_000), logical_slots: slots, ..RestoreLoss::default() }.render();
        assert!(text.contains("of the last 1 d 1 h\n  the logical replication slots cdc\n"), "{text}");
    }
}
