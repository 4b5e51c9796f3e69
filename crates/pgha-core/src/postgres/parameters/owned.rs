//! The parameters that pgha manages and users may not set.

/// The parameters that pgha derives from the cluster's state, and users may not set.
pub const OWNED_PARAMETERS: &[&str] = &[
    "archive_cleanup_command",
    "archive_command",
    "archive_library",
    "archive_mode",
    "cluster_name",
    "config_file",
    "data_directory",
    "external_pid_file",
    "hba_file",
    "hot_standby",
    "idle_replication_slot_timeout",
    "listen_addresses",
    "port",
    "primary_conninfo",
    "primary_slot_name",
    "promote_trigger_file",
    "recovery_end_command",
    "recovery_target",
    "recovery_target_action",
    "recovery_target_inclusive",
    "recovery_target_lsn",
    "recovery_target_name",
    "recovery_target_time",
    "recovery_target_timeline",
    "recovery_target_xid",
    "restart_after_crash",
    "restore_command",
    "sync_replication_slots",
    "synchronized_standby_slots",
    "synchronous_standby_names",
    "unix_socket_directories",
    "update_process_title",
    "wal_log_hints",
];

/// Why users may not set this parameter; `None` if they may. The name is case-insensitive.
pub fn owned(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase();
    if !OWNED_PARAMETERS.contains(&name.as_str()) {
        return None;
    }
    Some(match name.as_str() {
        "synchronous_standby_names" => "it lists the current synchronous standbys; see synchronous_mode",
        "archive_command" | "archive_library" | "archive_mode" | "restore_command" => {
            "it is derived from the archive in the inventory"
        }
        "sync_replication_slots" | "synchronized_standby_slots" => {
            "pgha keeps the logical slots that are declared in `slots` of the cluster settings across a failover"
        }
        "idle_replication_slot_timeout" => {
            "it is off, because it would invalidate the slots of members and permanent slots; see member_slots_ttl \
             and max_slot_wal_keep_size"
        }
        "archive_cleanup_command" => "it is empty, because backups and other members need the WAL that it would remove",
        "recovery_end_command" => "it is empty, because a promotion would wait for it",
        "primary_conninfo" | "primary_slot_name" => "it points to the current upstream",
        "listen_addresses" | "port" | "unix_socket_directories" => {
            "it is derived from [postgres] in agent.toml, because the other members need to know it"
        }
        "cluster_name" => "it is the cluster's name",
        "data_directory" | "config_file" | "hba_file" | "external_pid_file" => {
            "it is derived from [postgres] in agent.toml, because the agent needs to know it"
        }
        "hot_standby" | "wal_log_hints" => "it is on, because standbys answer queries and pg_rewind needs it",
        "update_process_title" => {
            "it is on, because the agent reads from process titles what PostgreSQL is waiting for"
        }
        "restart_after_crash" => "it is off, because a ready standby takes over faster than crash recovery completes",
        _ => "it controls promotion and which timeline is followed",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_owned_setting_has_a_reason_in_any_case() {
        for name in OWNED_PARAMETERS {
            assert!(owned(name).is_some() && owned(&name.to_ascii_uppercase()).is_some(), "{name}");
        }
        assert_eq!(owned("work_mem"), None);
    }
}
