//! The parameters whose default in pgha is not PostgreSQL's, each with its reason. `docs/reference/defaults.md` is generated from it.

/// Where a default comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The agent applies it unless the parameter is set.
    Agent,
    /// The installer stores it in the settings of a new cluster.
    Stored,
    /// Both of these.
    Both,
}

/// The default of one parameter.
#[derive(Debug, Clone, Copy)]
pub struct ParameterDefault {
    /// The name in `postgresql.conf`.
    pub name: &'static str,
    /// pgha's value.
    pub value: &'static str,
    /// The value after a plain `initdb`.
    pub stock: &'static str,
    /// Where it comes from.
    pub source: Source,
    /// Why pgha differs, and whom that affects. Empty if it does not differ.
    pub reason: &'static str,
}

macro_rules! defaults {
    ($($source:ident $name:literal = $value:expr, $stock:literal, $reason:literal;)*) => {
        /// All of them. None may disconnect a client that is alive: such a timeout belongs to [`MEMBER_TIMEOUT`].
        pub const DEFAULTS: &[ParameterDefault] = &[$(
            ParameterDefault { name: $name, value: $value, stock: $stock, source: Source::$source, reason: $reason },
        )*];
    };
}

defaults! {
    Both "archive_timeout" = "60", "0", "Limits the WAL that is not yet archived to one minute.";
    Stored "checkpoint_timeout" = "5min", "5min", "";
    Agent "lc_messages" = "C", "the locale's", "The agent reads the server log in English. A role can have another language.";
    Stored "log_autovacuum_min_duration" = "1min", "10min", "Logs long autovacuum runs.";
    Stored "log_connections" = "on", "off", "Records each login, with the port that leads to the client in HAProxy's log.";
    Stored "log_disconnections" = "on", "off", "Records the end of each session.";
    Stored "log_line_prefix" = LOG_LINE_PREFIX, "%m [%p] ", "The journal adds the time. The port in `%r` leads to the client in HAProxy's log.";
    Agent "log_line_prefix" = "%m [%p] %q%u@%d %r ", "%m [%p] ", "Applies if you remove the stored value.";
    Stored "log_lock_waits" = "on", "off", "Logs lock waits that last longer than `deadlock_timeout`.";
    Agent "log_min_error_statement" = "panic", "error", "Keeps statements and [data values](../guides/monitoring.md#data-values-in-logs) out of the log.";
    Agent "log_parameter_max_length" = "0", "-1", "Omits bind parameters if you have statements logged.";
    Stored "log_replication_commands" = "on", "off", "Records when standbys and consumers connect.";
    Stored "log_temp_files" = "10MB", "-1", "Logs the temporary files of queries that spill to disk.";
    Stored "max_connections" = "200", "100", "The connection pooler is optional.";
    Both "max_replication_slots" = "10", "10", "";
    Both "max_wal_senders" = "10", "10", "";
    Stored "max_wal_size" = "2GB", "1GB", "Fewer checkpoints during bulk loads.";
    Stored "min_wal_size" = "80MB", "80MB", "";
    Stored "recovery_init_sync_method" = "syncfs", "fsync", "Crash recovery does not spend minutes on one `fsync` per file. Linux reports errors of `syncfs` since 5.8.";
    Stored "tcp_keepalives_count" = "9", "0", "See `tcp_keepalives_idle`.";
    Stored "tcp_keepalives_idle" = "30", "0", "Frees the locks of an idle session whose host is unreachable for 2 minutes, and outlasts an outage of 80 s. A slow client answers the probes and stays.";
    Stored "tcp_keepalives_interval" = "10", "0", "See `tcp_keepalives_idle`.";
    Stored "wal_compression" = "lz4", "off", "`wal_log_hints` and checksums add full-page images to WAL.";
    Both "wal_keep_size" = "64MB", "0", "Covers the moments in which a standby has no slot yet.";
    Both "wal_level" = "replica", "replica", "";
    Agent "wal_retrieve_retry_interval" = "500ms", "5s", "A standby reconnects sooner. A failed subscription worker also restarts sooner.";
}

const LOG_LINE_PREFIX: &str = "%p %u@%d %r ";

/// `wal_sender_timeout` and `wal_receiver_timeout` of the replication between members, unless an operator sets them. It is shorter
/// than a lease, so that a lost member does not hold a slot or a commit for longer.
pub const MEMBER_TIMEOUT: &str = "5s";

/// The smallest default of `max_slot_wal_keep_size`.
const MIN_SLOT_WAL_GB: u64 = 4;

/// The default of `max_slot_wal_keep_size` for a file system of this size: an abandoned slot must not fill the disk, and the
/// initial copy of a large subscription must not lose its slot.
pub fn slot_wal_keep_size(file_system_bytes: u64) -> String {
    format!("{}GB", ((file_system_bytes / 10) >> 30).max(MIN_SLOT_WAL_GB))
}

/// A default that a release stored in the cluster settings, and that has changed since.
#[derive(Debug, Clone, Copy)]
pub struct FormerDefault {
    /// The first [`REVISION`] without it.
    pub revision: u32,
    /// The name in `postgresql.conf`.
    pub name: &'static str,
    /// What the release stored.
    pub value: &'static str,
    /// What is stored now.
    pub replacement: Option<&'static str>,
}

/// Counts the changes of stored defaults, so that each is applied to a cluster once.
pub const REVISION: u32 = 3;

/// All former defaults.
pub const FORMER: &[FormerDefault] = &[
    FormerDefault { revision: 1, name: "log_line_prefix", value: "%p %u@%d %h ", replacement: Some(LOG_LINE_PREFIX) },
    FormerDefault { revision: 1, name: "tcp_user_timeout", value: "10s", replacement: None },
    FormerDefault { revision: 1, name: "wal_receiver_timeout", value: "5s", replacement: None },
    FormerDefault { revision: 1, name: "wal_sender_timeout", value: "5s", replacement: None },
    FormerDefault { revision: 2, name: "tcp_keepalives_count", value: "3", replacement: Some("9") },
    FormerDefault { revision: 3, name: "log_min_duration_statement", value: "1s", replacement: None },
];

/// The names and values that the agent applies.
pub fn of_agent() -> impl Iterator<Item = (&'static str, &'static str)> {
    without(Source::Stored)
}

/// The names and values in the settings of a new cluster.
pub fn stored() -> impl Iterator<Item = (&'static str, &'static str)> {
    without(Source::Agent)
}

fn without(source: Source) -> impl Iterator<Item = (&'static str, &'static str)> {
    DEFAULTS.iter().filter(move |default| default.source != source).map(|default| (default.name, default.value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::parameters::Catalog;
    use crate::postgres::version::PgVersion;

    #[test]
    fn each_default_is_valid_and_each_difference_has_a_reason() {
        let catalogs = PgVersion::ALL.map(Catalog::built_in);
        for ParameterDefault { name, value, stock, reason, .. } in DEFAULTS {
            assert!(catalogs.iter().all(|catalog| catalog.check(name, value).is_ok()), "{name}");
            assert_eq!(reason.is_empty(), value == stock, "{name}");
        }
    }

    #[test]
    fn an_upgraded_cluster_gets_what_a_new_one_has() {
        for former in FORMER {
            assert_eq!(stored().find(|(name, _)| *name == former.name).map(|(_, value)| value), former.replacement);
            assert!(former.revision <= REVISION);
        }
    }

    #[test]
    fn slots_may_retain_a_tenth_of_the_disk() {
        assert_eq!([0, 20 << 30, 2000 << 30].map(slot_wal_keep_size), ["4GB", "4GB", "200GB"]);
    }
}
