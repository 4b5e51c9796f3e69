//! Repeats an operator's write across a ZooKeeper election, which pgha itself causes when it moves ZooKeeper's leader.
//!
//! Every attempt is conditional on the version that the request has seen, so at most one is applied.

use crate::snapshot::Stored;

/// Why an attempt was not acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// A version check failed.
    Changed,
    /// Nothing was sent.
    NotSent,
    /// It may have been applied, or may still be.
    InDoubt,
}

/// What the operator is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The write was applied.
    Applied,
    /// Another write came first, and this one is never applied.
    Conflict,
    /// It may have been applied and overwritten.
    Unknown,
}

/// The attempts of one write.
#[derive(Debug, Clone, Copy)]
pub struct RequestWrite<'a> {
    data: &'a [u8],
    seen: Option<i32>,
    is_in_doubt: bool,
}

impl<'a> RequestWrite<'a> {
    /// `seen` is the version of the znode on which the write depends; `None` if it must not exist.
    pub fn new(data: &'a [u8], seen: Option<i32>) -> Self {
        Self { data, seen, is_in_doubt: false }
    }

    /// Without a verdict, the caller reads the znode and calls [`Self::read`].
    pub fn failed(&mut self, failure: Failure) -> Option<Verdict> {
        self.is_in_doubt |= failure == Failure::InDoubt;
        (failure == Failure::Changed && !self.is_in_doubt).then_some(Verdict::Conflict)
    }

    /// Without a verdict, the caller repeats the write.
    pub fn read(&self, stored: Option<&Stored>) -> Option<Verdict> {
        let changed = stored.filter(|stored| self.is_in_doubt && Some(stored.version) != self.seen)?;
        Some(if *changed.data == *self.data { Verdict::Applied } else { Verdict::Unknown })
    }
}
