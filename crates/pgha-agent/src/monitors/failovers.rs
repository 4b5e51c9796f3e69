//! Distinguishes automatic failovers from requested changes of the leader, so that planned work does not count as flapping.

use pgha_core::types::name::NodeName;

#[derive(Debug, Default)]
pub(super) struct FailoverWatch {
    /// The last known leader was another member.
    follows: bool,
    /// A switchover or failover request has existed since that leader was last seen.
    is_requested: bool,
}

impl FailoverWatch {
    /// Whether this observation is the first after an automatic failover to `me`.
    pub(super) fn observe(&mut self, me: &NodeName, leader: Option<&NodeName>, has_request: bool) -> bool {
        match leader {
            Some(leader) if leader == me => std::mem::take(&mut self.follows) && !self.is_requested && !has_request,
            Some(_) => {
                (self.follows, self.is_requested) = (true, has_request);
                false
            }
            None => {
                self.is_requested |= has_request;
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The failovers that db1 counts. Each word is a leader or `-`, followed by `!` if there is a request.
    fn count(observations: &str) -> usize {
        let (mut watch, me) = (FailoverWatch::default(), NodeName::try_from("db1").unwrap());
        let is_failover = |word: &&str| {
            let leader = NodeName::try_from(word.trim_end_matches('!')).ok();
            watch.observe(&me, leader.as_ref(), word.ends_with('!'))
        };
        observations.split(' ').filter(is_failover).count()
    }

    #[test]
    fn only_unrequested_takeovers_from_another_member_count() {
        assert_eq!(count("db2 - db1 db1"), 1);
        assert_eq!(count("db2 db1 db3 db1"), 2, "early failovers");
        assert_eq!(count("db2! db2 - db1"), 1, "the switchover was canceled");
        assert_eq!(count("db2 db2! -! db1! db1"), 0, "a switchover");
        assert_eq!(count("db2 -! db1"), 0, "a forced failover");
        assert_eq!(count("- db1 - db1"), 0, "a new cluster, and a ZooKeeper outage");
    }
}
