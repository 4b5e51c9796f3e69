//! The settings of the agent's own sessions.
//!
//! The agent relies on PostgreSQL's built-in defaults, so its connection options override what operators have set for
//! the cluster, a database or a role. Otherwise a read-only default would prevent rewinds, a serializable default would
//! fail every query on a standby, and a missing preload library would lock the agent out.

/// What any role may set.
const PLAIN: [(&str, &str); 13] = [
    ("role", "none"),
    // Names in queries mean the system's, whatever a database owner has put in front.
    ("search_path", "pg_catalog"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_deferrable", "off"),
    ("statement_timeout", "0"),
    ("lock_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    ("idle_session_timeout", "0"),
    ("local_preload_libraries", ""),
    // With it each rewind makes the new primary compile a query, for about 0.25 s of a processor.
    ("jit", "off"),
    // Times are compared as text.
    ("DateStyle", "ISO"),
    ("TimeZone", "UTC"),
];

/// What a superuser may set, too.
const SUPERUSER: [(&str, &str); 2] = [("statement_timeout", "5s"), ("session_preload_libraries", "")];

/// The options of a connection as any role.
pub(crate) fn options() -> String {
    render(PLAIN)
}

/// The options of a connection as a superuser, whose statements are short unless they say otherwise.
pub(crate) fn superuser_options() -> String {
    render(PLAIN.into_iter().chain(SUPERUSER))
}

/// Later settings override earlier ones (`process_startup_options`, PostgreSQL 15); a backslash stands before a space.
fn render(settings: impl IntoIterator<Item = (&'static str, &'static str)>) -> String {
    let setting = |(name, value): (&str, &str)| format!("-c {name}={}", value.replace(' ', "\\ "));
    settings.into_iter().map(setting).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_options() {
        let options = superuser_options();
        assert!(options.starts_with("-c role=none -c search_path=pg_catalog -c"), "{options}");
        assert!(options.contains(r" -c default_transaction_isolation=read\ committed -c"), "{options}");
        assert!(options.ends_with("-c statement_timeout=5s -c session_preload_libraries="), "{options}");
    }
}
