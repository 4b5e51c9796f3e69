//! The progress of a standby's recovery according to its processes, for a server that accepts no connection.

use pgha_core::types::lsn::{Lsn, Segment};

use crate::postmaster::Postmaster;

/// One sample of the startup process and the walreceiver.
#[derive(Debug, Clone, Copy)]
pub struct Recovery {
    /// The startup process. Another one begins after each crash of a backend.
    pub startup: Postmaster,
    /// The segment that it replays or waits for. All earlier segments are replayed.
    pub segment: Segment,
    /// What it is doing.
    pub activity: Activity,
    /// The walreceiver, if there is one.
    pub receiver: Option<Receiver>,
}

/// What the startup process is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// It replays WAL, or waits for a client session.
    Replaying,
    /// It runs `restore_command`.
    Fetching,
    /// It sleeps, as it does at the end of the WAL.
    Sleeping,
}

/// A walreceiver.
#[derive(Debug, Clone, Copy)]
pub struct Receiver {
    /// Its process.
    pub process: Postmaster,
    /// The end of the WAL that it has flushed. Shown only once it has received new WAL (`XLogWalRcvFlush`).
    pub flushed: Option<Lsn>,
}

impl Recovery {
    /// `None` if there is no startup process, or it has not opened a segment yet.
    pub fn of(postmaster: Postmaster) -> Option<Self> {
        let titled: Vec<_> = postmaster.children().into_iter().filter_map(|it| Some((it, it.title()?))).collect();
        let startup = titled.iter().find(|(_, title)| parse_startup(title).is_some())?.0;
        let receiver = titled.iter().find_map(|(process, title)| {
            Some(Receiver { process: *process, flushed: parse_receiver(title)?.parse().ok() })
        });
        let (wakeups, was_asleep) = (startup.wakeups(), startup.is_asleep());
        // Again, so that the segment is that of this sleep.
        let (segment, has_conflict) = parse_startup(&startup.title()?)?;
        let activity = if !startup.children().is_empty() {
            Activity::Fetching
        } else if was_asleep && startup.is_asleep() && startup.wakeups() == wakeups && !has_conflict {
            // It has slept throughout, and so has not waited for a command that exited meanwhile.
            Activity::Sleeping
        } else {
            Activity::Replaying
        };
        Some(Self { startup, segment, activity, receiver })
    }
}

/// The segment (`XLogFileRead`), and whether replay waits for a recovery conflict.
fn parse_startup(title: &str) -> Option<(Segment, bool)> {
    let activity = title.rsplit_once(": ")?.1.strip_prefix("startup ")?;
    let rest = activity.strip_prefix("recovering ").or_else(|| activity.strip_prefix("waiting for "))?;
    let name = rest.strip_suffix(" waiting");
    Some((Segment::parse(name.unwrap_or(rest))?, name.is_some()))
}

/// The position in a walreceiver's title, or else other text.
fn parse_receiver(title: &str) -> Option<&str> {
    let activity = title.rsplit_once(": ")?.1.strip_prefix("walreceiver")?;
    let is_own = activity.is_empty() || activity == " idle" || activity.starts_with(" restarting at ");
    activity.strip_prefix(" streaming ").or(is_own.then_some(""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn titles_show_the_segment_and_the_flushed_position() {
        let name = "00000002000000010000000A";
        let startup = |activity: &str| parse_startup(&format!("postgres: main: startup {activity}"));
        let segment = Segment::parse(name).unwrap();
        assert_eq!(startup(&format!("recovering {name}")), Some((segment, false)));
        assert_eq!(startup(&format!("waiting for {name}")), Some((segment, false)));
        assert_eq!(startup(&format!("recovering {name} waiting")), Some((segment, true)));
        assert_eq!(parse_startup("postgres: main: startup"), None);
        assert_eq!(parse_startup("postgres: main: app shop 10.0.0.1(5000) startup waiting"), None);

        assert_eq!(parse_receiver("postgres: main: walreceiver streaming 1/A000148"), Some("1/A000148"));
        assert_eq!(parse_receiver("postgres: walreceiver"), Some(""));
        assert_eq!(parse_receiver("postgres: main: walreceiver restarting at 1/A000000"), Some(""));
        assert_eq!(parse_receiver("postgres: main: walreceiver shop 10.0.0.1(5000) idle"), None);
    }
}
