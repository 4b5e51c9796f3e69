//! When a primary may send an answer to a client (docs/internals/safety.md, C2 and C3).

/// Milliseconds of `CLOCK_BOOTTIME`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Uptime(pub u64);

/// The times in the lease file. The default is an expired lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lease {
    /// No early failover begins before this.
    pub read_until: Uptime,
    /// No other failover does.
    pub fence_at: Uptime,
}

impl Lease {
    /// Reads the agent's JSON. A missing time has passed.
    pub fn parse(json: &str) -> Self {
        let time = |key: &str| {
            let digits = json.split_once(key)?.1.split([',', '}']).next()?;
            digits.parse().ok().map(Uptime)
        };
        Self {
            read_until: time("\"read_until\":").unwrap_or_default(),
            fence_at: time("\"fence_at\":").unwrap_or_default(),
        }
    }
}

/// Whether the lease file lets a consumer use this slot. An agent that has yet to read ZooKeeper writes no list, and the short-lived
/// slots of table synchronization are never listed.
pub fn lists_slot(json: &str, slot: &str) -> bool {
    let list = json.split_once("\"logical_slots\":[").map(|(_, rest)| rest.split(']').next().unwrap_or_default());
    let is_listed = list.map_or(json.ends_with('}'), |list| list.split('"').any(|name| name == slot));
    is_listed || slot.starts_with("pg_") && slot.contains("_sync_")
}

/// What a primary knows about itself.
#[derive(Debug, Clone, Copy)]
pub struct Primary {
    /// Its lease.
    pub lease: Lease,
    /// Commits wait for a standby.
    pub is_synchronous: bool,
    /// Commits may be visible that no standby has confirmed: a start has recovered them, or a shutdown has ended their wait.
    pub shows_unconfirmed: bool,
}

/// When an answer that has been computed may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// No other primary can exist, and all visible commits are safe.
    Now,
    /// Once the synchronous standby has confirmed WAL that is newer than the answer. Then it has all that the answer shows, and had
    /// not yet disconnected for a takeover.
    AfterRoundTrip,
    /// Only under a new lease.
    AfterRenewal,
}

impl Primary {
    /// The rule.
    pub fn answer(&self, now: Uptime) -> Answer {
        match self.is_synchronous {
            true if now < self.lease.read_until && !self.shows_unconfirmed => Answer::Now,
            true => Answer::AfterRoundTrip,
            false if now < self.lease.fence_at => Answer::Now,
            false => Answer::AfterRenewal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_listed_only_by_its_whole_name() {
        let json = r#"{"logical_slots":["cdc_1","orders"],"addresses":{"cdc":"a:1"}}"#;
        let listed = ["cdc_1", "orders", "cdc", "order", "pg_16394_sync_16385_7"].map(|slot| lists_slot(json, slot));
        assert_eq!(listed, [true, true, false, false, true]);
        assert!(lists_slot(r#"{"fence_at":1}"#, "cdc") && !lists_slot("", "cdc"));
    }

    #[test]
    fn a_damaged_lease_file_never_extends_the_lease() {
        let json = r#"{"lease":{"sent":100},"fence_at":3600,"read_until":1350,"addresses":{"fence_at":"a:1"}}"#;
        let whole = Lease::parse(json);
        assert_eq!(whole, Lease { read_until: Uptime(1350), fence_at: Uptime(3600) });
        for part in (0..json.len()).map(|end| Lease::parse(&json[..end])) {
            assert!(part.read_until <= whole.read_until && part.fence_at <= whole.fence_at);
        }
    }
}
