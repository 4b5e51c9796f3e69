//! Every finding, with its code, message and advice.

#![expect(clippy::doc_markdown, reason = "the documentation of a finding is its message for operators")]
#![expect(missing_docs, reason = "the fields of a finding are named in its text")]

use std::fmt;

use crate::config::HookAction;
use crate::postgres::version::PgVersion;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{NodeName, SlotName, ZoneName};
use crate::types::time::Millis;
use crate::wire::Unreachable;
use crate::{
    observation::{Disk, Origin},
    types::upstream::Upstream,
};

macro_rules! findings {
    ($($(#[$doc:meta])* $variant:ident $({ $($field:ident: $type:ty),* })? = $code:literal, $text:literal, $advice:literal;)*) => {
        /// A persistent problem of one member.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Finding {
            $($(#[$doc])* #[doc = ""] #[doc = $text] $variant $({ $($field: $type),* })?,)*
        }

        impl Finding {
            /// The stable identifier for metrics and scripts.
            pub fn code(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $code,)*
                }
            }

            /// What an operator should do.
            pub fn advice(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $advice,)*
                }
            }

            /// Every code, text and advice, in the order of this file.
            pub const TABLE: &'static [(&'static str, &'static str, &'static str)] = &[$(($code, $text, $advice),)*];
        }

        impl fmt::Display for Finding {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$variant $({ $($field),* })? => write!(f, $text),)*
                }
            }
        }
    };
}

findings! {
    /// Replication.
    Namesake { member: NodeName, client: String } = "namesake", "a connection from {client} uses the application_name of {member}, but is not its standby: it does not count as synchronous", "set another application_name for that subscription, backup tool or copied server";
    /// Capacity.
    SlotsTaken { places: u32, members: String, unused: String } = "slots_taken", "all {places} replication slots are in use: {members} cannot stream, and WAL is not retained for it; inactive slots: {unused}", "drop unneeded slots with `SELECT pg_drop_replication_slot(name)`, or raise max_replication_slots with `pghactl config set` and restart";
    /// Capacity.
    SlotsCrowded { slots: String, left: u32, needed: u32 } = "slots_crowded", "undeclared slots ({slots}) leave {left} of max_replication_slots, but the members need {needed}", "drop unneeded slots and declare the others in the cluster setting `slots`, or raise max_replication_slots and restart";
    /// Capacity.
    WalsendersTaken { places: u32, members: String } = "walsenders_taken", "all {places} WAL senders are in use: {members} cannot stream", "terminate unneeded replication connections (see pg_stat_replication), or raise max_wal_senders with `pghactl config set` and restart, standbys first";
    /// Locales.
    LocaleMissing { database: String, locale: String } = "locale_missing", "database {database} needs the locale {locale}, which this host lacks: connections to it fail here", "add the locale to `locales` in [postgres] of the inventory and run pgha-install";
    /// Locales.
    CollationChanged { database: String, made: String, here: String } = "collation_changed", "database {database} was created with collation version {made}, but this host has {here}: text indexes may return wrong results here", "install the same glibc or ICU version on all members; if this host has the right one, run REINDEX DATABASE on the primary, then ALTER DATABASE … REFRESH COLLATION VERSION";
    /// Data outside of the data directory.
    DirectoryClosed { directory: String, why: String } = "directory_closed", "the agent cannot write to {directory} ({why}), which this member's data needs: a rewind or clone would fail", "list a tablespace's directory in `tablespaces` in [postgres] of the inventory, or the parent of pg_wal in `wal_dir`, and run pgha-install; data directly in a symbolic link's target belongs in its subdirectory `data`";
    /// Locales.
    IndexCollationChanged { database: String, collation: String, made: String, here: String } = "index_collation_changed", "indexes in database {database} were built with version {made} of collation {collation}, but this host has {here}: they may return wrong results here", "install the same glibc and ICU versions on all members; if this host has the right ones, REINDEX those indexes on the primary, then run ALTER COLLATION … REFRESH VERSION";
    /// Extensions.
    LibraryMissing { database: String, library: String, needs: String } = "library_missing", "{needs} in database {database} needs the library {library}, which this host lacks", "install the same version of its package as on the other members (`packages` in [postgres] of the inventory)";
    /// Slots.
    LogicalSlotsUndeclared { slots: String } = "logical_slots_undeclared", "no standby has a copy of undeclared logical slots ({slots}): a failover would lose them", "standbys copy new slots by themselves; if this lasts, run `pghactl why` on them, or drop unneeded slots with `SELECT pg_drop_replication_slot(name)`";
    /// Slots.
    LogicalSlotsDropped { slots: String } = "logical_slots_dropped", "logical slots ({slots}) were created on this member too shortly before it ceased to be the primary: their consumers may have skipped changes", "resynchronize their consumers from a new snapshot; restart the agent to clear this finding";
    /// Slots.
    PermanentSlotFails { slot: SlotName, why: String } = "permanent_slot_fails", "the slot {slot} {why}", "fix the reported cause: `wal_level = logical` on all members, the output plugin's package, its name in `output_plugin_libraries` (PostgreSQL 15.19 and later), or the database in the cluster setting `slots`; until then a failover may lose the slot and its unread changes";
    /// Slots.
    SlotAtRisk { slot: SlotName } = "slot_at_risk", "the slot {slot} retains more than half of max_slot_wal_keep_size; at the limit PostgreSQL invalidates it", "start its consumer and check that it confirms its position, or raise max_slot_wal_keep_size with `pghactl config set` if there is enough disk space";
    /// Slots.
    LogicalSlotLost { slot: SlotName, how: &'static str } = "logical_slot_lost", "the logical slot {slot} {how}: its consumer gets an error, and pgha does not recreate the slot, because that would skip changes", "stop the consumer; on the primary drop the slot if it exists (`pg_drop_replication_slot`) and create it again (`pg_create_logical_replication_slot`); then resynchronize the consumer from a new snapshot";
    /// Slots.
    LogicalSlotDiffers { slot: SlotName, plugin: String, declared: String } = "logical_slot_differs", "the permanent logical slot {slot} uses the plugin {plugin}, but the cluster setting `slots` declares {declared}", "correct `slots`; or let the consumer read all changes, then drop the slot on the primary and create it with the new plugin";
    /// Slots.
    LogicalSlotAhead { slot: SlotName, confirmed: Lsn, timeline: Timeline, fork: Lsn } = "logical_slot_ahead", "the consumer of the slot {slot} confirmed {confirmed} on timeline {timeline}, which a failover ended at {fork}: it may hold discarded transactions, and skip new ones if it resumes from its own position", "resynchronize the consumer from a new snapshot; `pghactl discarded` lists the discarded transactions; this is reported for 24 hours, or until the agent restarts";
    /// Slots.
    LogicalSlotMaybeAhead { slot: SlotName, transactions: u64, timeline: Timeline } = "logical_slot_maybe_ahead", "a failover discarded {transactions} committed transactions of timeline {timeline}, and the consumer of the slot {slot} may have received them", "compare the consumer's data with `pghactl discarded`, and resynchronize it if it has any of them; this is reported for 24 hours, or until the agent restarts";
    /// Slots.
    LogicalSlotsMissing { slots: String, why: String } = "logical_slots_missing", "this standby has no copy of logical slots ({slots}): {why}", "fix the reported cause, or a failover to this member loses them; the agent retries automatically";
    /// Capacity.
    ConnectionsTaken { connections: u32, reserved: u32 } = "connections_taken", "all {connections} connections are in use: new clients are refused; {reserved} are reserved for superusers and pgha", "terminate unneeded sessions (see pg_stat_activity), use a connection pooler, or raise max_connections with `pghactl config set` and restart";
    /// Logins.
    LoginsFail { why: String } = "logins_fail", "new clients cannot log in to this member, although existing sessions work: {why}", "fix the reported cause on this host; `pghactl restart` recreates shared memory and the socket; unless the cluster is paused, the agent fails over or restarts PostgreSQL automatically if that can help";
    /// Logins.
    LoginsBlocked { why: String } = "logins_blocked", "the agent's test login fails, and a failover would not help: {why}", "terminate the session that locks a system catalog (see pg_locks), reset the role's or database's setting, or reduce the load";
    /// Fitness.
    PromotionBlocked { why: String } = "promotion_blocked", "a promotion of this member would fail: {why}", "fix the reported cause on this host; until then, another standby is synchronous if possible";
    /// Fitness.
    StartBlocked { why: String } = "start_blocked", "PostgreSQL could not be started again: {why}", "fix the reported cause on this host; until then, restarts are refused, and so are switchovers from and to this member";
    /// Fitness.
    PortUnreachable { why: Unreachable } = "port_unreachable", "this member cannot serve as the primary: {why}", "check the host's firewall, its routes and listen_addresses";
    /// Fitness.
    OutsideUnit = "outside_unit", "the postmaster runs outside its systemd unit, as after `pg_ctl restart`: it cannot be frozen, nor stream as a standby", "use `pghactl restart`; a standby is restarted automatically unless the cluster is paused";
    /// Capacity.
    NoPlace { leader: Upstream } = "no_place", "not streaming: {leader} has no free WAL sender, replication slot or connection", "`pghactl why` shows which limit the upstream has reached; the data on this member is intact";
    /// Capacity.
    PlacesShort { setting: &'static str, value: u32, needed: u32 } = "places_short", "the server runs with {setting} = {value}, but the members need {needed}", "restart PostgreSQL with `pghactl restart`, standbys first; reset a lower value from ALTER SYSTEM before that";
    /// Capacity.
    PlacesRaised { setting: &'static str, value: String, given: u32 } = "places_raised", "{setting} = {value} is too low for the members: using {given}", "set at least that value, with `pghactl config set` or in the inventory";
    /// Settings.
    SettingOverridden { setting: String, value: String, by: Origin } = "setting_overridden", "{setting} = '{value}' is set by {by} and overrides the value that pgha needs", "pgha restores its value if a reload can; if it comes from the command line, a role or a database, remove it there and restart PostgreSQL";
    /// Settings.
    SettingWasOverridden { setting: String, by: Origin, cost: String } = "setting_was_overridden", "{setting} was set by {by}, and pgha has restored its own value{cost}", "find out what changed it; pgha manages this parameter (docs/reference/cluster-settings.md)";
    /// Settings.
    SettingAwaitsRestart { setting: String, value: String, cost: &'static str } = "setting_awaits_restart", "the server runs with {setting} = '{value}' until its next restart, but pgha needs another value{cost}", "restart PostgreSQL with `pghactl restart`";
    /// Replication.
    ReplayPaused { why: String } = "replay_paused", "WAL replay is paused, so reads on this standby are stale: {why}", "if an operator paused it, run `SELECT pg_wal_replay_resume()`; if a parameter is too low, the agent restarts PostgreSQL unless the cluster is paused";
    /// Replication.
    DelayedStandbyKept { why: String } = "delayed_standby_kept", "this delayed standby cannot follow the cluster: {why}", "pgha never rewinds or reclones a delayed standby: copy the data that you need from it, then run `pghactl reinit` for it";
    /// Replication.
    StreamRefused { from: Upstream, why: String } = "stream_refused", "cannot stream from {from}: {why}", "check the replication password, the upstream's `pg_hba.conf` (`pgha-install` corrects both), the network, and the upstream's slots (`pghactl why`); the data here is intact and is not rewound or reinitialized";
    /// Replication.
    StreamBroken { from: Upstream, why: String } = "stream_broken", "cannot continue with the WAL of {from}: {why}", "no action is needed: after five minutes without WAL the agent restarts this member, then tries pg_rewind, then a clone";
    /// Settings.
    HeldBack { setting: String, value: String, members: String } = "held_back", "{setting} = {value} is deferred on the primary until {members} run with that value", "run `pghactl restart --cluster --pending`, which restarts the members in the right order";
    /// Archive.
    ArchiveGap { first: String, last: String } = "archive_gap", "WAL from {first} to {last} is missing from the archive and from this member: PITR cannot cross this gap", "with pgBackRest a new backup starts automatically (or run `systemctl start pgha-backup` on the archive host); with a directory archive, take a base backup from the primary (docs/guides/manual-recovery.md), which is detected within two minutes; to dismiss the finding, remove archive-gap.json from the agent's state directory";
    /// Archive.
    StrayTimeline { timeline: Timeline } = "stray_timeline", "the archive has timeline {timeline}, which is not part of this cluster's history: members ignore it, but a restore follows it by default", "stop the server that created it (usually a restored backup that was promoted), then run `pghactl switchover`, which moves the cluster to a higher timeline; until then, set the cluster's timeline as the target of every restore";
    /// Archive.
    ArchiveConflict { files: String, directory: String } = "archive_conflict", "the archive already contained {files} with different content, so recovery across that WAL is unsafe; this member's version is saved in {directory}, and archiving continues", "make sure that no other server writes to the archive, run `pghactl switchover` to start a new timeline, take a full backup, and then remove that directory (docs/guides/troubleshooting.md, \"WAL archiving fails\")";
    /// Archive.
    ArchivingFails { why: String, last: String } = "archiving_fails", "WAL archiving fails, and pg_wal grows until the disk is full: {why}; last success: {last}", "check the archive hosts, their disks and the network; a repository that is unreachable or full is skipped if another works; do not delete files in pg_wal (docs/guides/troubleshooting.md, \"WAL archiving fails\")";
    /// Archive.
    ArchiveSuspended = "archive_suspended", "WAL archiving is suspended because the archive belongs to another major version, so pg_wal grows", "unless `pgha-install upgrade --major` is still running, run it again; add --back after a revert";
    /// Major upgrade.
    UpgradeUnfinished { version: PgVersion, reserve: NodeName } = "upgrade_unfinished", "{reserve} keeps PostgreSQL {version} as the reserve standby of a major upgrade: it does not replicate and cannot take over", "once the new version has proved itself, run `pgha-install upgrade --major --finish`";
    /// Archive.
    ArchiveBehind = "archive_behind", "64 or more WAL files are waiting to be archived: WAL is written faster than it is archived", "this is normal during a bulk load; otherwise check the network and the archive's disk, and look for `archiving_fails`";
    /// Archive.
    BackupLate { last: String } = "backup_late", "backups are not completing; last successful backup: {last}", "on the archive host, see `journalctl --unit=pgha-backup` and retry with `systemctl start pgha-backup`; until a backup completes, no WAL expires from the archive";
    /// Archive.
    RestoreTestFailed { member: NodeName, at: String, why: String } = "restore_test_failed", "the restore test of {at} on {member} failed: {why}", "see `journalctl --unit='pgha-restore-test*'` on that member; if the backup is damaged, take a new one with `pghactl backup --full`; then repeat the test with `pgha-install restore INVENTORY --test`";
    /// Archive.
    RestoreTestOverdue { last: String } = "restore_test_overdue", "a restore test is overdue; last test: {last}", "check `systemctl list-timers pgha-restore-test.timer` and `journalctl --unit='pgha-restore-test*'` on the members, and run a test with `pgha-install restore INVENTORY --test`";
    /// Archive.
    BackupDamaged { label: String, relations: String } = "backup_damaged", "backup {label} has page checksum errors in {relations}", "the disk or memory of the member that was backed up is faulty; another member (check it with `pg_amcheck`) or an earlier backup, until it expires, may have intact copies";
    /// Archive.
    ExpireFailed { repository: u32 } = "expire_failed", "old backups and WAL in repo{repository} were not expired, so it grows until it is full", "see `journalctl --unit='pgha-backup*' --unit=pgha-archive-check` on the archive host, and correct the permissions of the files or the bucket; the next backup expires them (`pghactl backup`)";
    /// Recovery readiness.
    FileBlocksRecovery { path: String, problem: String } = "file_blocks_recovery", "a rewind, clone, backup or restart would fail: {path} {problem}", "fix the file's owner or mode (`chown postgres:`, `chmod`), or move it out of the data directory; an affected rewind or clone waits until then";
    /// Recovery readiness.
    NoSpaceForClone { directory: String } = "no_space_for_clone", "the disk of {directory} has less free space than the data on it, so a clone would not fit next to the old data", "free some space or enlarge the disk; otherwise a member that needs a clone waits until an operator moves its old data away";
    /// Recovery readiness.
    RoleRepaired { role: String, what: String } = "role_repaired", "the role {role} was changed, and the agent has restored its {what}", "no action is needed; change the passwords of pgha's roles with `pgha-install rotate --passwords`, not in SQL; this finding clears after an hour";
    /// Recovery readiness.
    RoleBroken { role: String, why: String } = "role_broken", "the role {role} is unusable for pgha, and the agent cannot repair it: {why}", "fix the reported cause as a superuser; if no superuser can log in, see docs/guides/troubleshooting.md, \"The superuser is locked out\"";
    /// Recovery readiness.
    RepositoryUnusable { why: String } = "repository_unusable", "this member cannot use a repository; without another one, archiving would fail if it were the primary: {why}", "check the archive host and the network; with pgBackRest install the same version on all hosts, and run pgha-install, which restores its configuration, certificates and stanza";
    /// Recovery readiness.
    BackupUnrestorable { label: String, missing: String } = "backup_unrestorable", "the newest backup, {label}, cannot be restored up to the present: the repository lacks {missing}", "the archive host starts a new backup within five minutes (`journalctl --unit=pgha-archive-check` there); find out what deleted files from the repository";
    /// Disk.
    DiskFull = "disk_full", "the file system of the data directory or of pg_wal is full: writes fail", "free space, but do not delete files in pg_wal; WAL accumulates if archiving fails or a slot is inactive (see pg_replication_slots)";
    /// Disk.
    DiskFilling { volume: String } = "disk_filling", "the {volume} disk will be full within a day at its current rate", "`pghactl why` shows the time that is left; enlarge the disk, or stop what fills it (docs/guides/troubleshooting.md, \"A disk is full\")";
    /// Workload.
    SessionsBlocked { blocker: String, remedy: String } = "sessions_blocked", "sessions wait for locks behind {blocker}; {remedy}", "see what it does with `sudo pghactl top` before you end it; set idle_in_transaction_session_timeout and lock_timeout for the application's role";
    /// Workload.
    VacuumHeldBack { holder: String, remedy: String } = "vacuum_held_back", "{holder} keeps vacuum from removing dead rows; {remedy}", "tables bloat and wraparound nears until it ends; `sudo pghactl top` shows what a session does";
    /// Workload.
    WraparoundNear { counter: String, database: String } = "wraparound_near", "the {counter} of database {database} are nearing wraparound, at which PostgreSQL refuses writes", "end what holds the vacuum horizon in `pghactl why`, then run VACUUM in that database as a superuser; for multixact members, run VACUUM FREEZE";
    /// Workload.
    AutovacuumOff { why: String } = "autovacuum_off", "autovacuum is off: {why}", "turn it on with `pghactl config set` or ALTER TABLE, unless your own jobs run VACUUM and ANALYZE";
    /// Workload.
    AutovacuumBehind { table: String } = "autovacuum_behind", "autovacuum has not vacuumed {table} for an hour, although it has twice the dead rows of its threshold", "run VACUUM on it; if pg_stat_progress_vacuum shows all workers busy, raise autovacuum_vacuum_cost_limit with `pghactl config set`; otherwise look for errors and canceled workers in the server log";
    /// Disk.
    DiskBroken { disk: Disk } = "disk_broken", "the disk of the data directory or of pg_wal {disk}", "see `dmesg`; a file system that became read-only after an error must be remounted";
    /// PostgreSQL.
    PostgresDied { at: String, why: String } = "postgres_died", "PostgreSQL crashed at {at}: {why}", "see `journalctl -u pgha-postgres` for the failed query or extension, and `dmesg` for the OOM killer; this finding clears after an hour";
    /// PostgreSQL.
    PostgresFenced { at: String, why: String } = "postgres_fenced", "PostgreSQL was fenced at {at}: {why}", "this was deliberate, not a crash; see `journalctl -u pgha-agent -u pgha-guard` for the cause, and if the lease expired, look for a slow or unreachable ZooKeeper, a paused host or a stopped agent; this finding clears after an hour";
    /// PostgreSQL.
    FreezerUnavailable { why: String } = "freezer_unavailable", "PostgreSQL cannot be frozen, so an expired lease ends all its sessions: {why}", "run pgha-install again; the host needs cgroup v2 and Linux 5.2, and PostgreSQL must have been started by its agent";
    /// PostgreSQL.
    PreloadMissing { path: String } = "preload_missing", "PostgreSQL runs without the current {path}, so clients can see commits that a failover discards", "run `sudo pghactl restart --cluster --pending`; if this finding stays, the file's disk is full or mounted `noexec`";
    /// Settings.
    WeakSetting { setting: String, value: String, whose: String, why: &'static str } = "weak_setting", "{setting} = {value}{whose}: {why}", "unless this is intended, reset it with `pghactl config set`, ALTER SYSTEM, ALTER ROLE or ALTER DATABASE";
    /// Settings.
    SettingLeftOut { setting: String, place: Place, why: String } = "setting_left_out", "{setting} in {place} is ignored, because PostgreSQL would not start or reload with it: {why}", "correct or remove it, with `pghactl config set postgresql.parameters.NAME=null` or in the inventory";
    /// Settings.
    ClusterSettingUnusable { key: String, why: String } = "cluster_setting_unusable", "cluster setting {key} is invalid: {why}", "correct it, or remove it with `pghactl config set NAME=null`";
    /// Settings.
    AlterSystemRefused { setting: String, value: String, why: String } = "alter_system_refused", "PostgreSQL would not start with {setting} = '{value}', set by ALTER SYSTEM on this member: {why}", "run ALTER SYSTEM RESET; otherwise the agent removes it from postgresql.auto.conf before the next start";
    /// Settings.
    AlterSystemUndone { setting: String, value: String, why: String } = "alter_system_undone", "{setting} = '{value}', set by ALTER SYSTEM on this member, was reverted because PostgreSQL would not start with it: {why}", "set a valid value with `pghactl config set`; restart the agent to clear this finding";
    /// Settings.
    StartRefused { why: String } = "start_refused", "PostgreSQL would not start, because of a configuration file that pgha does not manage: {why}", "correct postgresql.base.conf in the data directory, or the files that it includes";
    /// Settings.
    SettingKept { setting: &'static str, value: u64, least: u64, what: &'static str } = "setting_kept", "{setting} = {value} is ignored: PostgreSQL needs {least} to start with its {what}", "commit or roll back prepared transactions, drop unneeded subscriptions, or raise the value with `pghactl config set`";
    /// Settings.
    WalLevelKept { value: String, slots: String } = "wal_level_kept", "wal_level = {value} is ignored: the logical slots need logical ({slots})", "drop unneeded slots with `SELECT pg_drop_replication_slot(name)`, or set wal_level = logical with `pghactl config set`";
    /// Slots.
    LogicalSlotsUnmade { slots: String, value: String } = "logical_slots_unmade", "declared logical slots ({slots}) cannot be created with wal_level = {value}", "run `pghactl config set postgresql.parameters.wal_level=logical` and restart all members, or remove them from `slots`";
    /// Settings.
    FileRefused { place: String, why: String } = "file_refused", "PostgreSQL rejects {place}: {why}; a reload may apply nothing, and the next start may fail", "correct that line, then run `SELECT pg_reload_conf()`";
    /// Settings.
    HbaRefused { line: String, why: String } = "hba_refused", "the `hba` line `{line}` is invalid: {why}; the previous lines stay in effect, or, if there are none, the lines before this one", "correct `hba` in [postgres] of the inventory";
    /// Settings.
    AlterSystem { setting: String, value: String } = "alter_system", "{setting} = '{value}' is set by ALTER SYSTEM on this member only, and overrides the cluster's value", "run ALTER SYSTEM RESET, and set it for all members with `pghactl config set`";
    /// Configuration.
    CertificateEnds { file: String, on: String } = "certificate_ends", "the certificate {file} is valid until {on}: after it expires, this member cannot connect to ZooKeeper or the other members", "run `pgha-install` to renew it; if you use your own CA, renew the CA certificate or sign the CSRs that the installer writes";
    /// Hooks.
    HookFailed { action: HookAction, why: String } = "hook_failed", "the hook {action} {why}", "read `journalctl -u pgha-hooks` and fix the cause; `systemctl reload pgha-hooks` repeats the hook if it still describes this member";
    /// Hooks.
    HooksNotRunning { why: String } = "hooks_not_running", "hooks do not run: {why}", "read `journalctl -u pgha-hooks`; `pgha-install` starts the service";
    /// Clients.
    VirtualIpDown = "virtual_ip_down", "the virtual IP is down: no balancer that reaches the primary holds it", "read `journalctl -u pgha-keepalived` on the balancers; `pgha-install` starts their services. Meanwhile clients can use a balancer's own address";
    /// Clients.
    VirtualIpDuplicate { holders: String } = "virtual_ip_duplicate", "{holders} all hold the virtual IP, so its clients lose their connections repeatedly", "allow VRRP (IP protocol 112) between the balancers, and run `pgha-install` to update their peer lists";
    /// Clients.
    VirtualIpDegraded { balancer: String, why: String } = "virtual_ip_degraded", "{balancer} cannot serve the virtual IP: {why}", "check pgha-keepalived, HAProxy, PgBouncer and the network on that host; `pgha-install` starts its services";
    /// Clients.
    PoolerUnreachable { balancer: NodeName, address: String, why: String } = "pooler_unreachable", "the pooler on {balancer} does not answer at {address}: {why}; its clients may get errors in a switchover or restart", "check pgha-pgbouncer@write, pgha-pgbouncer@read and HAProxy on that host, and that members can reach these ports; `pgha-install` repairs their configuration";
    PoolerLoginsFail { balancer: NodeName, address: String, why: String } = "pooler_logins_fail", "clients cannot log in to the pooler on {balancer} at {address}: {why}", "read the journal of pgha-pgbouncer@write and pgha-pgbouncer@read on that host; `pgha-install INVENTORY` repairs the role, privileges and function for its password lookups";
    PoolerStarved { balancer: NodeName, address: String, role: String, database: String } = "pooler_starved", "role {role} gets no connection to database {database} from the pooler on {balancer} at {address}", "`sudo pghactl top` shows the transactions that hold the connections; if they are short, raise pooler.busy_roles or the pool sizes in the inventory; otherwise look for refused logins in the server log";
    /// Configuration.
    ConfigurationWaits { keys: String } = "configuration_waits", "changes of {keys} in agent.toml need a restart of the agent", "run `systemctl restart pgha-agent`; PostgreSQL keeps running";
    /// Configuration.
    ConfigurationRefused { why: String } = "configuration_refused", "agent.toml is invalid, and the agent keeps its previous configuration: {why}", "correct the file, then run `systemctl reload pgha-agent`; the agent would not start with this one";
    /// Replication.
    CommitsInOneZone { zone: ZoneName } = "commits_in_one_zone", "commits wait for no standby outside the primary's zone, {zone}: the loss of that zone could lose commits, and would need a manual failover", "check with `pghactl list` and `pghactl why` that a standby in another zone streams from the primary, does not lag, can be promoted and is not tagged nosync";
    /// Replication.
    ConfirmsNothing { member: NodeName } = "confirms_nothing", "commits are waiting for {member}, which is connected but does not confirm WAL", "check that member's disk and network; with synchronous_commit = remote_apply, check whether its replay is paused (`SELECT pg_wal_replay_resume()`)";
    /// Second site.
    OtherSiteUnreachable = "other_site_unreachable", "no host of the other site or former source responds: this primary would not learn of a promotion there", "`pghactl why` shows the error; check the other site, and that this host can reach it";
    /// Second site.
    OtherSiteNotStreaming = "other_site_not_streaming", "the other site does not stream from this primary: it falls behind, and its slot retains WAL", "run `pghactl why` at the other site, or read the PostgreSQL log of a former source; no action is needed while it takes its first base backup";
    /// Adoption.
    SourceIsPrimary { address: String } = "source_is_primary", "the former source {address} accepts writes, and so does this primary: their data diverges", "stop PostgreSQL and its manager there at once, and check whether clients have written to it";

    /// ZooKeeper, as this host sees it.
    ZooKeeperReduced { serving: usize, servers: usize, missing: String, spare: usize } = "zookeeper_reduced", "{serving} of {servers} ZooKeeper servers are available to this host (unavailable: {missing}); it tolerates {spare} more failures", "check that pgha-zookeeper runs there, and that this host can reach it";
    ZooKeeperAtLimit { serving: usize, servers: usize, missing: String } = "zookeeper_at_limit", "only {serving} of {servers} ZooKeeper servers are available to this host (unavailable: {missing}): one more failure loses the quorum, and with it automatic failover", "check that pgha-zookeeper runs there, and that this host can reach it";
    ZooKeeperLeaderOnPrimary { attempts: u32 } = "zookeeper_leader_on_primary", "ZooKeeper's leader is still on the primary's host after {attempts} attempts to move it: a failover would wait for a ZooKeeper election", "see `journalctl -u pgha-agent -u pgha-zookeeper-step-down -u pgha-zookeeper`, and run `pgha-install` to repair the unit and its polkit rule; `pghactl config set separate_zookeeper_leader=false` stops the attempts";
    ZooKeeperSlow { limit: Millis, margin: Millis } = "zookeeper_slow", "ZooKeeper took more than {limit} to respond in the last minute; the lease tolerates {margin} per renewal", "check the disk and CPU load of the ZooKeeper hosts, or set timing = \"wide\" in the inventory";
}

/// The codes of findings that mean that a rewind, a clone, a restore or a restart would fail.
pub const ENDANGER_RECOVERY: [&str; 15] = [
    "archive_conflict",
    "archive_gap",
    "archiving_fails",
    "backup_damaged",
    "backup_late",
    "backup_unrestorable",
    "directory_closed",
    "file_blocks_recovery",
    "no_space_for_clone",
    "repository_unusable",
    "restore_test_failed",
    "restore_test_overdue",
    "role_broken",
    "start_refused",
    "stray_timeline",
];

/// The codes of findings that mean that applications are stopped, or will be, although the cluster works.
pub const STOP_APPLICATIONS: [&str; 8] = [
    "autovacuum_behind",
    "autovacuum_off",
    "disk_filling",
    "pooler_logins_fail",
    "pooler_starved",
    "sessions_blocked",
    "vacuum_held_back",
    "wraparound_near",
];

/// Where a PostgreSQL parameter is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// In the `config` znode, for all members.
    Cluster,
    /// In this member's `agent.toml`.
    Member,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cluster => "the cluster settings",
            Self::Member => "agent.toml",
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn codes_are_unique() {
        let codes: BTreeSet<_> = Finding::TABLE.iter().map(|row| row.0).collect();
        assert_eq!(codes.len(), Finding::TABLE.len());
        assert!(ENDANGER_RECOVERY.iter().chain(&STOP_APPLICATIONS).all(|code| codes.contains(code)));
    }

    /// `docs/reference/findings.md` is generated from the table above; `PGHA_BLESS=1` regenerates it.
    #[test]
    fn the_documentation_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/findings.md");
        let mut text = String::from(
            "# Findings\n\n\
             A finding is a problem that a member reports while it keeps working. `pghactl why` shows each with its advice,\n\
             `GET /pgha` lists them in `findings`, and the metric `pgha_finding` counts them by code. The log records when a\n\
             finding appears and when it clears.\n\n\
             Generated from `crates/pgha-core/src/diagnostics/finding/table.rs`.\n\n\
             | Code | Message | Advice |\n\
             |---|---|---|\n",
        );
        for (code, sentence, advice) in Finding::TABLE {
            text.push_str(&format!("| `{code}` | {sentence} | {advice} |\n"));
        }
        #[expect(clippy::disallowed_methods, reason = "a test of a file")]
        {
            if option_env!("PGHA_BLESS").is_some() {
                std::fs::write(path, &text).unwrap();
            }
            assert_eq!(std::fs::read_to_string(path).unwrap_or_default(), text, "run the tests with PGHA_BLESS=1");
        }
    }
}
