//! How an acknowledged ZooKeeper write starts or extends the lease.

use pgha_core::lease::Lease;
use pgha_core::lease::timing::Timing;
use pgha_core::types::time::Instant;

use crate::transaction::Proof;

/// A write that was acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Acknowledgement {
    /// What it proves.
    pub proves: Proof,
    /// Just before it was sent.
    pub sent: Instant,
    /// The session had moved to another server by then: later writes may have been done before it was heard of.
    pub late: bool,
}

impl Acknowledgement {
    /// The lease that it makes of this one; `None` where it makes none.
    pub fn lease(&self, lease: Option<Lease>, timing: &Timing) -> Option<Lease> {
        let epoch = match self.proves {
            Proof::None => return None,
            Proof::Began(epoch) | Proof::Renewed(epoch) => epoch,
        };
        let began = matches!(self.proves, Proof::Began(_));
        match lease.filter(|lease| lease.epoch == epoch && !began) {
            Some(lease) => Some(lease.renewed(self.sent, timing)),
            // By the time that it is heard of the leadership may have been given back.
            None => (!self.late).then(|| Lease::taken(epoch, self.sent, timing)),
        }
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::types::name::Epoch;

    use super::*;

    #[test]
    fn what_was_heard_of_late_begins_no_lease() {
        let timing = Timing::default();
        let told = |proves, late| Acknowledgement { proves, sent: Instant(100), late };
        let lease = told(Proof::Began(Epoch(3)), false).lease(None, &timing);
        assert_eq!(lease.map(|lease| lease.epoch), Some(Epoch(3)));
        assert_eq!(told(Proof::Began(Epoch(3)), true).lease(None, &timing), None);
        assert_eq!(told(Proof::Renewed(Epoch(2)), true).lease(lease, &timing), None, "of an earlier leadership");
        assert!(told(Proof::Renewed(Epoch(3)), true).lease(lease, &timing).is_some());
        assert_eq!(told(Proof::None, false).lease(lease, &timing), None);
    }
}
