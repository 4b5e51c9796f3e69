//! The settings of the agent's own sessions.
//!
//! The agent relies on PostgreSQL's built-in defaults, so its connection options override what operators have set for
//! the cluster, a database or a role. Otherwise a read-only default would prevent rewinds, a serializable default would
//! fail every query on a standby, and a missing preload library would lock the agent out, as would a failing login trigger.

use pgha_core::postgres::version::PgVersion;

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
const SUPERUSER: [(&str, &str); 3] =
    [("pg_stat_statements.track", "none"), ("statement_timeout", "5s"), ("session_preload_libraries", "")];

/// The parameter that turns login triggers off. A role other than a superuser needs the `SET` privilege on it.
pub const EVENT_TRIGGERS: &str = "event_triggers";

/// The options of a connection as the rewind role or a superuser.
pub fn options(version: PgVersion) -> String {
    render(common(version))
}

/// [`PLAIN`], and the parameters that older versions would refuse.
fn common(version: PgVersion) -> impl Iterator<Item = (&'static str, &'static str)> {
    let timeout = version.has_transaction_timeout().then_some(("transaction_timeout", "0"));
    let triggers = version.has_login_triggers().then_some((EVENT_TRIGGERS, "off"));
    PLAIN.into_iter().chain(timeout).chain(triggers)
}

/// The options of a connection as a superuser, whose statements are short unless they say otherwise.
pub fn superuser_options(version: PgVersion) -> String {
    render(common(version).chain(SUPERUSER))
}

/// Later settings override earlier ones (`process_startup_options`); a backslash stands before a space.
fn render(settings: impl IntoIterator<Item = (&'static str, &'static str)>) -> String {
    let setting = |(name, value): (&str, &str)| format!("-c {name}={}", value.replace(' ', "\\ "));
    settings.into_iter().map(setting).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_gets_only_the_parameters_that_it_has() {
        let has_newer = |version| options(version).ends_with("-c transaction_timeout=0 -c event_triggers=off");
        assert_eq!(PgVersion::ALL.map(has_newer), [false, false, true, true, true]);
    }

    #[test]
    fn settings_are_options() {
        let options = superuser_options(PgVersion::DEFAULT);
        assert!(options.starts_with("-c role=none -c search_path=pg_catalog -c"), "{options}");
        assert!(options.contains(r" -c default_transaction_isolation=read\ committed -c"), "{options}");
        assert!(options.ends_with("-c statement_timeout=5s -c session_preload_libraries="), "{options}");
    }
}
