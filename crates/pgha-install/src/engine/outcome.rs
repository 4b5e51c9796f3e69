//! How a run ends.

/// How a run ended; failures have been reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// All is as wanted, after this many changes.
    Done(usize),
    /// All is as wanted on the hosts that answer; others do not.
    Partly,
    /// Only planned; this many changes are to be made.
    Planned(usize),
    /// Somebody was asked and said no, or could not be asked.
    Declined,
    /// It failed.
    Failed,
    /// Some hosts failed and others went on.
    SomeFailed,
}
