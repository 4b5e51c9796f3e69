//! What a role declares about rolling changes: its health check, and which hosts come last.

/// A check that a role's hosts must pass. The engine implements each one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthCheck {
    /// The host is a cluster member: it must be the primary or a standby, and the cluster must be healthy.
    Member,
    /// The host votes in a quorum, which must survive its restart and which it must rejoin.
    Quorum,
    /// The host routes clients: writes must reach the primary, and reads a standby.
    Routing,
}

/// A reason to change a host late. Hosts are ordered by their strongest reason, then by the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    /// It holds the virtual IP.
    VirtualIp,
    /// It serves clients. An unhealthy member comes before healthy ones, whose gates would wait for it.
    Serving,
    /// It holds a copy of the database.
    Member,
    /// Its restart causes an election.
    QuorumLeader,
    /// It is the primary or the standby leader.
    Primary,
}
