//! The result of a run, from which the exit code is derived.

/// The result of a run. Its failures have already been reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The run succeeded on all hosts, with this many changes.
    Done(usize),
    /// The run succeeded on the reachable hosts, but others were unreachable.
    Partly,
    /// `--plan` found this many changes.
    Planned(usize),
    /// The operator declined, or there was no terminal to prompt on.
    Declined,
    Failed,
    /// The run failed after it had updated some hosts.
    SomeFailed,
}
