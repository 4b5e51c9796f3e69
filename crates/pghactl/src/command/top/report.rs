//! The lines of `top`: each member's waits, the sessions as blocking trees, and the costliest statements.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Instant;

use comfy_table::presets::NOTHING;
use pgha_core::wire::rest::{Activity, Session, Statement};

/// How many waiters of one session are listed.
const WAITERS: usize = 3;
/// How many statements are listed.
const STATEMENTS: usize = 20;
/// From this width on, the application leaves room for the query.
const WIDE: usize = 140;

/// One member's answer.
pub(super) struct Sample {
    pub(super) activity: Activity,
    pub(super) taken: Instant,
}

/// The samples by member, and why others are missing.
#[derive(Default)]
pub(super) struct Round {
    pub(super) members: BTreeMap<String, Sample>,
    pub(super) warnings: Vec<String>,
}

/// The room for the lines.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) columns: usize,
    pub(super) rows: usize,
}

impl Window {
    pub(super) const UNLIMITED: Self = Self { columns: usize::MAX, rows: usize::MAX };
}

/// Statements are shown as rates if there is a `previous` round, and otherwise as totals.
pub(super) fn lines(round: &Round, previous: &Round, window: Window) -> Vec<String> {
    let mut lines: Vec<String> = round.members.iter().map(|(name, it)| summary(name, &it.activity)).collect();
    let mut own: Vec<_> = round.members.values().flat_map(|it| &it.activity.warnings).collect();
    own.sort();
    own.dedup();
    lines.extend(round.warnings.iter().chain(own).map(|warning| plain(&format!("warning: {warning}"))));
    let (sessions, statements) = (sessions(round, window.columns >= WIDE), statements(round, previous));
    let room = window.rows.saturating_sub(lines.len());
    let for_sessions = room - statements.len().min(room / 2);
    lines.extend(shortened(sessions, for_sessions));
    lines.extend(statements);
    lines.iter().take(window.rows).map(|line| line.chars().take(window.columns).collect()).collect()
}

fn shortened(mut lines: Vec<String>, room: usize) -> Vec<String> {
    if lines.len() > room {
        let omitted = lines.drain(room.saturating_sub(1)..).count();
        lines.push(format!("... {omitted} more lines"));
    }
    lines
}

/// What a session waits for, or else does.
fn doing(session: &Session) -> &str {
    session.wait.as_deref().unwrap_or(if session.state == "active" { "CPU" } else { &session.state })
}

fn summary(member: &str, activity: &Activity) -> String {
    let mut counts = BTreeMap::<&str, usize>::new();
    for session in &activity.sessions {
        *counts.entry(doing(session)).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let counts: Vec<String> = counts.iter().map(|(doing, count)| format!("{count} {doing}")).collect();
    let counts = if counts.is_empty() { "all idle".to_owned() } else { counts.join(", ") };
    let role = if activity.is_primary { "primary" } else { "standby" };
    plain(&format!("{member} ({role}), {} of {} connections: {counts}", activity.connections, activity.max_connections))
}

/// A session, with those whose first blocker it is.
struct Tree<'a> {
    member: &'a str,
    session: &'a Session,
    waiters: Vec<Self>,
    /// How many are below it.
    blocks: usize,
}

impl<'a> Tree<'a> {
    fn all_of(member: &'a str, sessions: &'a [Session]) -> Vec<Self> {
        let mut by_blocker = BTreeMap::<_, Vec<_>>::new();
        for session in sessions {
            by_blocker.entry(session.blocked_by.first().copied()).or_default().push(session);
        }
        let mut trees = Self::below(None, member, &mut by_blocker);
        // These are in or behind a deadlock, which has no root.
        trees.extend(by_blocker.into_values().flatten().map(|session| Self::new(member, session, Vec::new())));
        trees
    }

    fn below(pid: Option<i32>, member: &'a str, by_blocker: &mut BTreeMap<Option<i32>, Vec<&'a Session>>) -> Vec<Self> {
        let sessions = by_blocker.remove(&pid).unwrap_or_default().into_iter();
        let mut trees: Vec<Self> =
            sessions.map(|it| Self::new(member, it, Self::below(Some(it.pid), member, by_blocker))).collect();
        trees.sort_by_key(|tree| Reverse(tree.blocks));
        trees
    }

    fn new(member: &'a str, session: &'a Session, waiters: Vec<Self>) -> Self {
        Self { member, session, blocks: Self::size(&waiters), waiters }
    }

    fn size(trees: &[Self]) -> usize {
        trees.iter().map(|tree| 1 + tree.blocks).sum()
    }

    fn add_rows(&self, depth: usize, rows: &mut Vec<Vec<String>>) {
        let indent =
            |depth: usize| if depth == 0 { String::new() } else { format!("{}`-", " ".repeat(depth.min(6) - 1)) };
        let Self { member, session, .. } = *self;
        // The tree shows the first blocker.
        let others: Vec<String> = session.blocked_by.iter().skip(depth.min(1)).take(3).map(i32::to_string).collect();
        let others = if others.is_empty() { String::new() } else { format!(" +{}", others.join(",")) };
        let login = [&session.user, &session.database].map(|name| name.as_deref().unwrap_or("-"));
        rows.push(vec![
            plain(member),
            format!("{}{}", indent(depth), session.pid),
            if self.blocks > 0 { self.blocks.to_string() } else { String::new() },
            session.transaction_ms.or(session.state_ms).map(age).unwrap_or_default(),
            plain(doing(session)) + &others,
            plain(session.client.as_deref().unwrap_or("local")),
            plain(&login.join("@")),
            plain(&session.application),
            plain(&session.query),
        ]);
        let (listed, rest) = self.waiters.split_at(self.waiters.len().min(WAITERS));
        for waiter in listed {
            waiter.add_rows(depth + 1, rows);
        }
        if !rest.is_empty() {
            let more = format!("{} more", Self::size(rest));
            let mut row = vec![plain(member), format!("{}...", indent(depth + 1)), String::new(), String::new(), more];
            row.resize(SESSION_HEADINGS.len(), String::new());
            rows.push(row);
        }
    }
}

const SESSION_HEADINGS: [&str; 9] =
    ["MEMBER", "PID", "BLOCKS", "AGE", "WAIT", "CLIENT", "USER@DB", "APPLICATION", "QUERY"];

/// The largest tree comes first, and then the oldest transaction.
fn sessions(round: &Round, is_wide: bool) -> Vec<String> {
    let mut trees: Vec<_> =
        round.members.iter().flat_map(|(name, it)| Tree::all_of(name, &it.activity.sessions)).collect();
    trees.sort_by_key(|tree| Reverse((tree.blocks, tree.session.transaction_ms)));
    let mut rows = vec![SESSION_HEADINGS.map(str::to_owned).to_vec()];
    for tree in &trees {
        tree.add_rows(0, &mut rows);
    }
    if !is_wide {
        for row in &mut rows {
            row.remove(SESSION_HEADINGS.len() - 2);
        }
    }
    table(rows)
}

/// What a statement has used: per second, or in all.
struct Cost<'a> {
    member: &'a str,
    statement: &'a Statement,
    time_ms: f64,
    calls: f64,
    rows: f64,
}

impl<'a> Cost<'a> {
    #[expect(clippy::cast_precision_loss, reason = "counters stay far below 2^53")]
    fn of(member: &'a str, statement: &'a Statement, before: Option<&Statement>, seconds: f64) -> Self {
        // A reset or an eviction restarts the counters.
        let before = before.filter(|it| it.calls <= statement.calls && it.rows <= statement.rows);
        let (time_ms, calls, rows) = before.map_or((0.0, 0, 0), |it| (it.total_ms, it.calls, it.rows));
        Self {
            member,
            statement,
            time_ms: (statement.total_ms - time_ms) / seconds,
            calls: (statement.calls - calls) as f64 / seconds,
            rows: (statement.rows - rows) as f64 / seconds,
        }
    }
}

fn key(statement: &Statement) -> [&str; 3] {
    [&statement.id, &statement.user, &statement.database]
}

fn statements(round: &Round, previous: &Round) -> Vec<String> {
    let are_totals = previous.members.is_empty();
    let mut costs = Vec::new();
    for (name, Sample { activity, taken }) in &round.members {
        if are_totals {
            costs.extend(activity.statements.iter().map(|it| Cost::of(name, it, None, 1.0)));
        } else if let Some(before) = previous.members.get(name).filter(|it| !it.activity.statements.is_empty()) {
            let seconds = taken.duration_since(before.taken).as_secs_f64();
            let before: BTreeMap<_, _> = before.activity.statements.iter().map(|it| (key(it), it)).collect();
            costs.extend(
                activity.statements.iter().map(|it| Cost::of(name, it, before.get(&key(it)).copied(), seconds)),
            );
        }
    }
    costs.retain(|cost| cost.calls > 0.0);
    costs.sort_by(|one, other| other.time_ms.total_cmp(&one.time_ms));
    let ([time, calls, rows], digits) =
        if are_totals { (["TOTAL MS", "CALLS", "ROWS"], 0) } else { (["MS/S", "CALLS/S", "ROWS/S"], 1) };
    let headings = ["MEMBER", time, calls, "MEAN MS", rows, "USER@DB", "STATEMENT"].map(str::to_owned).to_vec();
    let listed = costs.iter().take(STATEMENTS).map(|cost| {
        vec![
            plain(cost.member),
            format!("{:.digits$}", cost.time_ms),
            format!("{:.digits$}", cost.calls),
            format!("{:.2}", cost.time_ms / cost.calls),
            format!("{:.digits$}", cost.rows),
            plain(&format!("{}@{}", cost.statement.user, cost.statement.database)),
            plain(&cost.statement.query),
        ]
    });
    table([headings].into_iter().chain(listed).collect())
}

/// An empty line and the aligned rows, unless there are only headings.
fn table(rows: Vec<Vec<String>>) -> Vec<String> {
    if rows.len() < 2 {
        return Vec::new();
    }
    let mut table = comfy_table::Table::new();
    table.load_style(NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 1));
    }
    [String::new()].into_iter().chain(table.lines().map(|line| line.trim_end().to_owned())).collect()
}

/// One line that a terminal does not interpret. Clients choose names and queries.
fn plain(text: &str) -> String {
    let words = text.split(|it: char| it.is_control() || it.is_whitespace());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

fn age(ms: u64) -> String {
    match ms {
        ..1000 => format!("{ms}ms"),
        1000..120_000 => format!("{}s", ms / 1000),
        120_000..7_200_000 => format!("{}min", ms / 60_000),
        _ => format!("{}h", ms / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn session(pid: i32, blocked_by: &[i32]) -> Session {
        Session {
            pid,
            state: if blocked_by.is_empty() { "idle in transaction" } else { "active" }.to_owned(),
            wait: blocked_by.first().map(|_| "Lock:tuple".to_owned()),
            blocked_by: blocked_by.to_vec(),
            query: "UPDATE\n\x1b[2J\u{9b} t".repeat(20),
            ..Session::default()
        }
    }

    fn statement(query: &str, calls: u64, total_ms: f64) -> Statement {
        Statement { id: query.to_owned(), query: query.to_owned(), calls, total_ms, ..Statement::default() }
    }

    fn round(sessions: Vec<Session>, statements: Vec<Statement>, taken: Instant) -> Round {
        let activity = Activity { sessions, statements, ..Activity::default() };
        Round { members: [("db1".to_owned(), Sample { activity, taken })].into(), warnings: Vec::new() }
    }

    /// The first words of each line.
    fn starts(lines: &[String], words: usize) -> Vec<String> {
        lines.iter().map(|line| line.split_whitespace().take(words).collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn the_root_of_the_largest_tree_comes_first_and_a_deadlock_is_listed() {
        let mut all = vec![session(1, &[]), session(2, &[]), session(3, &[2, 1]), session(4, &[5]), session(5, &[4])];
        all.extend((10..2010).map(|pid| session(pid, &[3])));
        let lines = lines(&round(all, Vec::new(), Instant::now()), &Round::default(), Window::UNLIMITED);
        assert!(lines[0].ends_with("2003 Lock:tuple, 2 idle in transaction"), "{}", lines[0]);
        let expected = [
            "db1 2 2001 idle in",
            "db1 `-3 2000 Lock:tuple +1",
            "db1 `-10 Lock:tuple local -@-",
            "db1 `-11 Lock:tuple local -@-",
            "db1 `-12 Lock:tuple local -@-",
            "db1 `-... 1997 more",
            "db1 1 idle in transaction",
            "db1 5 Lock:tuple +4 local",
            "db1 4 Lock:tuple +5 local",
        ];
        assert_eq!(starts(&lines[3..], 5), expected);
    }

    #[test]
    fn the_lines_fit_any_window_and_have_no_control_characters() {
        let statements = (0..30).map(|n| statement(&format!("\x1b]0;{n}\x07"), 1, 1.0)).collect();
        let mut round = round((1..50).map(|pid| session(pid, &[])).collect(), statements, Instant::now());
        round.warnings.push("db2:\r\nlost".to_owned());
        for (columns, rows) in [(0, 0), (1, 1), (40, 3), (80, 23), (200, 60), (200, 200)] {
            let lines = lines(&round, &Round::default(), Window { columns, rows });
            assert!(lines.len() <= rows && lines.iter().all(|line| line.chars().count() <= columns));
            assert!(!lines.concat().contains(char::is_control));
            assert!(rows < 23 || ["QUERY", "STATEMENT", "db2: lost"].iter().all(|it| lines.concat().contains(it)));
        }
    }

    #[test]
    fn statements_are_ranked_by_their_time_since_the_previous_sample() {
        let taken = Instant::now();
        let before = vec![statement("old", 9, 9000.0), statement("busy", 10, 100.0), statement("reset", 50, 50.0)];
        let after = vec![statement("old", 9, 9000.0), statement("reset", 2, 8.0), statement("busy", 30, 500.0)];
        let (before, after) =
            (round(Vec::new(), before, taken), round(Vec::new(), after, taken + Duration::from_secs(2)));
        let rates = lines(&after, &before, Window::UNLIMITED);
        assert_eq!(starts(&rates[3..], 9), ["db1 200.0 10.0 20.00 0.0 @ busy", "db1 4.0 1.0 4.00 0.0 @ reset"]);
        let totals = lines(&after, &Round::default(), Window::UNLIMITED);
        assert_eq!(starts(&totals[3..4], 9), ["db1 9000 9 1000.00 0 @ old"]);
    }
}
