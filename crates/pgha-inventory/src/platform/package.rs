//! The packages that are not simply named after their program. On a host without apt, a name stands for its entry in `needs.rs`.

/// The public CAs.
pub const CERTIFICATES: &str = "ca-certificates";
/// Database metrics for Prometheus.
pub const EXPORTER: &str = "prometheus-postgres-exporter";
/// The runtime of ZooKeeper.
pub const JAVA: &str = "default-jre-headless";
/// Names such as `US/Eastern`, which are not in tzdata since Debian 13 and Ubuntu 24.04.
pub const LEGACY_TIME_ZONES: &str = "tzdata-legacy";
/// The definitions from which locales are generated.
pub const LOCALES: &str = "locales";
/// Lets the agent manage its units.
pub const POLKIT: &str = "polkitd";
/// A server needs only the library; the package `zookeeper` would pull in a desktop Java runtime.
pub const ZOOKEEPER: &str = "libzookeeper-java";
/// The library through which ZooKeeper logs.
pub const ZOOKEEPER_LOGGING: &str = "libslf4j-java";

/// A run goes on without these, because a mirror or a package directory may lack them.
pub const OPTIONAL: [&str; 2] = [EXPORTER, LEGACY_TIME_ZONES];

/// apt takes `-x` for an option and `.x` for a pattern, and removes `x-`.
pub(crate) fn is_syntax(name: &str) -> bool {
    name.starts_with(['-', '+', '.']) || name.ends_with('-')
}
