//! Findings: what an operator should know about a member beside the reason of its last decision.
//!
//! A [`Reason`](crate::reason::Reason) says what a member does. A finding says what is wrong, or would do harm later, while
//! the member does its work: it lasts until somebody mends it. The fields of a finding stay the same for as long as it lasts,
//! so that it is logged once when it begins and once when it ends.

#![expect(clippy::doc_markdown, reason = "the documentation of a finding is its sentence, for operators")]
#![expect(missing_docs, reason = "the fields of a finding are named in its text")]

use std::collections::BTreeSet;
use std::fmt;

use crate::decide::{Memory, Settings};
use crate::failure::{Class, Failure};
use crate::lsn::{Lsn, Timeline};
use crate::name::{NodeName, SlotName, StreamName};
use crate::observation::Places;
use crate::observation::{
    Cluster, Dcs, Disk, Ensemble, Failing, JobKind, Observation, Postgres, Primary, Role, Shortage, Standby,
};
use crate::overrides::{Episode, Origin, weakness};
use crate::places::{self, WithoutPlace};
use crate::time::{Instant, Millis};
use crate::timing::Timing;
use crate::wire::IsoTime;

macro_rules! findings {
    ($($(#[$doc:meta])* $variant:ident $({ $($field:ident: $type:ty),* })? = $code:literal, $text:literal, $advice:literal;)*) => {
        /// A standing condition of one member.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Finding {
            $($(#[$doc])* #[doc = ""] #[doc = $text] $variant $({ $($field: $type),* })?,)*
        }

        impl Finding {
            /// A stable word for metrics and scripts.
            pub fn code(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $code,)*
                }
            }

            /// What to do about it.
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
    Namesake { member: NodeName, client: String } = "namesake", "a connection from {client} streams under the name of {member}, and is not that member's standby: no commit waits for it", "give that receiver of WAL (a subscription, a backup tool, a copy of a member's data) another application_name";
    /// Places.
    SlotsTaken { places: u32, members: String, unused: String } = "slots_taken", "all {places} replication slots are taken: {members} cannot stream, and the WAL that it needs is not kept; slots that nobody uses: {unused}", "drop slots that nobody needs (`SELECT pg_drop_replication_slot(name)`), and the member gets its own at once; or raise max_replication_slots for the cluster (`pghactl config set`) and restart";
    /// Places.
    SlotsCrowded { slots: String, left: u32, needed: u32 } = "slots_crowded", "slots that pgha does not know ({slots}) leave {left} places of max_replication_slots, and the members need {needed}", "drop those that nobody needs, name the others in the cluster's setting `slots`, or raise max_replication_slots for the cluster and restart";
    /// Places.
    WalsendersTaken { places: u32, members: String } = "walsenders_taken", "all {places} walsenders are taken: {members} cannot stream", "end receivers of WAL that nobody needs (pg_stat_replication shows them), or raise max_wal_senders for the cluster (`pghactl config set`) and restart, standbys first";
    /// Locales.
    LocaleMissing { database: String, locale: String } = "locale_missing", "this host has not the locale {locale}, which the database {database} needs: nobody can connect to it here", "make the locale on this host before it leads (`locales` in [postgres] of the inventory; on Debian /etc/locale.gen and `locale-gen`)";
    /// Locales.
    CollationChanged { database: String, made: String, here: String } = "collation_changed", "the database {database} was made with version {made} of its collation, and this host has {here}: indexes of texts may be in another order here", "give all members the same release of the C library, or ICU; where this host's is the right one: REINDEX DATABASE on the primary, then ALTER DATABASE … REFRESH COLLATION VERSION";
    /// Data outside of the data directory.
    DirectoryClosed { directory: String, why: String } = "directory_closed", "the agent cannot write to {directory} ({why}), where data of this member is, or goes with its next copy: a rewind or a copy would fail", "name the directory of a tablespace in `tablespaces` of [postgres] in the inventory, the one above that of pg_wal in `wal_dir`, and run pgha-install; data that is right where a link leads belongs in the directory `data` there";
    /// Locales.
    IndexCollationChanged { database: String, collation: String, made: String, here: String } = "index_collation_changed", "indexes of the database {database} are sorted by version {made} of the collation {collation}, and this host has {here}: they may be in another order here", "give all members the same release of ICU and of the C library; where this host's is the right one: REINDEX those indexes on the primary, then ALTER COLLATION … REFRESH VERSION";
    /// Extensions.
    LibraryMissing { database: String, library: String, needs: String } = "library_missing", "this host has not the library {library}, which {needs} in the database {database} needs: what uses it fails here", "install its package on this host before it leads, in the version that the other members have";
    /// Slots.
    LogicalSlotsUndeclared { slots: String } = "logical_slots_undeclared", "logical slots that the cluster's settings do not name ({slots}): a failover loses them, and what their consumers have not read by then", "name them in the cluster's setting `slots` (`pghactl config set`), which keeps them through failovers; or drop those that nobody needs (`SELECT pg_drop_replication_slot(name)`)";
    /// Slots.
    LogicalSlotsDropped { slots: String } = "logical_slots_dropped", "logical slots that nobody had declared ({slots}) are gone from here since this member is a standby, which cannot keep them: their consumers have lost what they had not read", "make them anew on the primary, let their consumers copy the data again, and name them in the cluster's setting `slots`; this is told until the agent is restarted";
    /// Slots.
    PermanentSlotFails { slot: SlotName, why: String } = "permanent_slot_fails", "the permanent slot {slot} {why}", "mend what it names (`wal_level = logical` for the whole cluster, the package of the output plugin, its name in the parameter `output_plugin_libraries` since PostgreSQL 15.19, the database in the cluster's setting `slots`); until then a failover may lose the slot, and what its consumer has not read by then";
    /// Slots.
    SlotAtRisk { slot: SlotName } = "slot_at_risk", "the slot {slot} retains more than half of max_slot_wal_keep_size; at the limit PostgreSQL invalidates it", "start its consumer and check that it confirms its position, or raise max_slot_wal_keep_size (`pghactl config set`) if the disks have room";
    /// Slots.
    LogicalSlotLost { slot: SlotName, how: &'static str } = "logical_slot_lost", "the permanent logical slot {slot} {how}: its consumer gets an error, and pgha does not recreate the slot, because that would skip changes", "stop the consumer; on the primary drop the slot if it exists (`pg_drop_replication_slot`) and create it again (`pg_create_logical_replication_slot`); then resynchronize the consumer from a new snapshot";
    /// Slots.
    LogicalSlotDiffers { slot: SlotName, plugin: String, declared: String } = "logical_slot_differs", "the permanent logical slot {slot} uses the plugin {plugin}, but the cluster setting `slots` declares {declared}", "correct `slots`; or let the consumer read all changes, then drop the slot on the primary and create it with the new plugin";
    /// Slots.
    LogicalSlotAhead { slot: SlotName, confirmed: Lsn, timeline: Timeline, fork: Lsn } = "logical_slot_ahead", "the consumer of the slot {slot} confirmed {confirmed} on timeline {timeline}, which a failover ended at {fork}: it may hold discarded transactions, and skip new ones if it resumes from its own position", "resynchronize the consumer from a new snapshot; `pghactl discarded` lists the discarded transactions; this is reported for 24 hours, or until the agent restarts";
    /// Slots.
    LogicalSlotMaybeAhead { slot: SlotName, transactions: u64, timeline: Timeline } = "logical_slot_maybe_ahead", "a failover discarded {transactions} committed transactions of timeline {timeline}, and the consumer of the slot {slot} may have received them", "compare the consumer's data with `pghactl discarded`, and resynchronize it if it has any of them; this is reported for 24 hours, or until the agent restarts";
    /// Slots.
    LogicalSlotsMissing { slots: String, why: String } = "logical_slots_missing", "permanent logical slots ({slots}) have no copy on this standby: {why}", "a failover to this member would lose them: mend what it names; the copy is tried again by itself";
    /// Places.
    ConnectionsTaken { connections: u32, reserved: u32 } = "connections_taken", "all {connections} connections are taken: new clients are refused, and {reserved} are kept for the superuser and pgha", "end sessions that nobody needs (pg_stat_activity shows them), put a pooler in front, or raise max_connections for the cluster (`pghactl config set`) and restart";
    /// Logins.
    LoginsFail { why: String } = "logins_fail", "new clients cannot log in to this member, although existing sessions work: {why}", "repair what the error names on this host; `pghactl restart` recreates shared memory and the socket. The agent fails over or restarts Postgres by itself if that can help and the cluster is not paused";
    /// Logins.
    LoginsBlocked { why: String } = "logins_blocked", "the agent's test login does not succeed, for a cause that a failover would not remove: {why}", "end the session that locks a system catalog (`pg_locks`), reset the setting of the role or database, or reduce the load";
    /// Places.
    NoPlace { leader: NodeName } = "no_place", "{leader} has no walsender, slot or connection left for this member: it does not stream", "`pghactl why` of that member says which, and what takes the places; nothing is wrong with the data here";
    /// Places.
    PlacesShort { setting: &'static str, value: u32, needed: u32 } = "places_short", "{setting} = {value} on the running server, and the members need {needed}", "restart Postgres (`pghactl restart`), standbys first: its configuration has enough; where ALTER SYSTEM has set less, reset that before";
    /// Places.
    PlacesRaised { setting: &'static str, value: String, given: u32 } = "places_raised", "{setting} = {value} is asked for, and {given} is given: fewer would leave members without a place", "ask for at least that many (`pghactl config set`, or agent.toml of this member)";
    /// Settings.
    SettingOverridden { setting: String, value: String, by: Origin } = "setting_overridden", "{setting} = '{value}' is in force, set by {by}, in place of the value that pgha needs", "pgha restores its own value at once where a reload does that; where the command line, a role or a database has it, remove it there, and restart Postgres";
    /// Settings.
    SettingWasOverridden { setting: String, by: Origin, cost: String } = "setting_was_overridden", "{setting} was set by {by} and is pgha's again{cost}", "find out who did that; the settings that pgha owns follow from the cluster's state (docs/reference/cluster-settings.md)";
    /// Settings.
    SettingAwaitsRestart { setting: String, value: String, cost: &'static str } = "setting_awaits_restart", "{setting} = '{value}' is in force until Postgres is restarted, and pgha needs another value{cost}", "restart Postgres (`pghactl restart`): its configuration is right";
    /// Replication.
    ReplayPaused { why: String } = "replay_paused", "replay is paused: {why}; reads on this standby are as old as that", "`SELECT pg_wal_replay_resume()` goes on where a person has paused it; for want of a setting the agent restarts Postgres by itself, unless the cluster is paused";
    /// Replication.
    StreamRefused { from: NodeName, why: String } = "stream_refused", "{from} does not stream to this member: {why}", "mend what it names: the role's password, `replication_networks`, the network between the two hosts, or a slot (`pghactl why` of that member says whether there is a place for one); the data here is good, and is neither rewound nor copied for that";
    /// Replication.
    StreamBroken { from: NodeName, why: String } = "stream_broken", "the WAL of {from} does not go on from here: {why}", "nothing at once: after five minutes without WAL this member is restarted, then rewound, then copied anew by itself";
    /// Settings.
    HeldBack { setting: String, value: String, members: String } = "held_back", "{setting} = {value} is held back here until {members} run with as much", "restart those standbys first: `pghactl restart --cluster --pending` does it all in the right order";
    /// Archive.
    ArchiveGap { first: String, last: String } = "archive_gap", "WAL from {first} to {last} is not in the archive, and not on this member any more: nothing can be restored to a time between the backups before and after it", "with pgBackRest the archive's host begins a backup by itself, which closes the gap (`systemctl start pgha-backup` there does it at once); with a directory take a base backup from the primary (docs/guides/backup-and-restore.md), which is noticed within two minutes; where none is needed, remove archive-gap.json from the agent's state directory";
    /// Archive.
    StrayTimeline { timeline: Timeline } = "stray_timeline", "the archive has timeline {timeline}, which is not part of this cluster's history: members ignore it, but a restore follows it by default", "stop the server that created it (usually a restored backup that was promoted), then run `pghactl switchover`, which moves the cluster to a higher timeline; until then, give every restore the cluster's timeline as its target";
    /// Archive.
    ArchiveConflict { files: String, directory: String } = "archive_conflict", "the archive already had {files} with other content, so recovery across that WAL is unsafe; this member's version is saved in {directory}, and archiving continues", "make sure that no other server writes to the archive, run `pghactl switchover` to start a new timeline, take a full backup, and then remove that directory (docs/guides/troubleshooting.md, \"WAL archiving fails\")";
    /// Archive.
    ArchivingFails { why: String, last: String } = "archiving_fails", "WAL does not get into the archive, and piles up here until the disk is full: {why}; last success: {last}", "mend what it names: the archive's host, its disk, or the way there; delete nothing in pg_wal (docs/guides/troubleshooting.md, \"WAL archiving fails\")";
    /// Archive.
    ArchiveBehind = "archive_behind", "64 files of WAL or more wait for the archive, which takes one after the other: the disk fills up while more is written than it takes", "a bulk load ends by itself; if it does not, look at the network and the archive's disk, or write less; `archiving_fails` tells where the archive takes nothing";
    /// Archive.
    BackupLate { last: String } = "backup_late", "backups do not come to their end; the last one that did: {last}", "`journalctl --unit=pgha-backup` on the archive's host says why, and `systemctl start pgha-backup` there tries again; without a backup nothing can be restored, and WAL fills the archive";
    /// Archive.
    BackupDamaged { label: String } = "backup_damaged", "pages in the backup {label} do not match their checksums: the primary's disk or memory had damaged them", "`pgbackrest info --set` on the archive's host names the files; a standby may have them whole (`pg_amcheck`), and so may the backup before, which is kept until there are two newer full ones";
    /// Recovery readiness.
    FileBlocksRecovery { path: String, problem: String } = "file_blocks_recovery", "a rewind, clone, backup or restart would fail: {path} {problem}", "fix that file (`chown postgres:`, `chmod`) or move it out of the data directory; a rewind or clone that it would break waits until then";
    /// Recovery readiness.
    NoSpaceForClone { directory: String } = "no_space_for_clone", "the disk of {directory} has less free space than the data on it, so a clone would not fit next to the old data", "free some space or enlarge the disk; otherwise a member that needs a clone waits until an operator moves its old data away";
    /// Recovery readiness.
    RoleRepaired { role: String, what: String } = "role_repaired", "the role {role} was changed, and the agent has restored its {what}", "nothing is left to do; change the passwords of pgha's roles with `pgha-install rotate --passwords`, not in SQL; this is reported for an hour";
    /// Recovery readiness.
    RoleBroken { role: String, why: String } = "role_broken", "the role {role} does not work as pgha needs, and the agent cannot repair it: {why}", "fix what it names as a superuser; if no superuser can log in, see docs/guides/troubleshooting.md, \"The superuser is locked out\"";
    /// Recovery readiness.
    RepositoryUnusable { why: String } = "repository_unusable", "this member cannot use the WAL archive, and as the primary would archive nothing: {why}", "check the archive host and the network; with pgBackRest install the same version on all hosts, and run pgha-install, which restores its configuration, certificates and stanza";
    /// Recovery readiness.
    BackupUnrestorable { label: String, missing: String } = "backup_unrestorable", "the newest backup, {label}, cannot be restored up to the present: the repository lacks {missing}", "the archive host starts a new backup within five minutes (`journalctl --unit=pgha-archive-check` there); find out what deleted files from the repository";
    /// Disk.
    DiskFull = "disk_full", "the disk of the data directory, or of pg_wal, is full: writes fail", "make room, and delete nothing in pg_wal: what holds WAL there is an archive that fails, or a slot that nobody reads (pg_replication_slots)";
    /// Disk.
    DiskBroken { disk: Disk } = "disk_broken", "the disk of the data directory, or of pg_wal, {disk}", "look at `dmesg`; a file system that is read-only after an error stays so until it is mounted anew";
    /// Postgres.
    PostgresDied { at: String, why: String } = "postgres_died", "Postgres has died at {at}: {why}", "where the words do not say it, look at its log (`journalctl -u pgha-postgres`) and at `dmesg`: if memory ran out give the host more, or Postgres less; if a process crashed see which query or extension it ran; this is told for an hour";
    /// Settings.
    WeakSetting { setting: String, value: String, whose: String, why: &'static str } = "weak_setting", "{setting} = {value}{whose}: {why}", "set it back (`pghactl config set`, or RESET with ALTER SYSTEM on this member, ALTER ROLE or ALTER DATABASE), unless that is what you want";
    /// Settings.
    SettingLeftOut { setting: String, place: Place, why: String } = "setting_left_out", "{setting} in {place} is left out of postgresql.conf, because Postgres would not start or reload with it: {why}", "mend it, or remove it (`pghactl config set postgresql.parameters.NAME=null`; in agent.toml by the inventory)";
    /// Settings.
    ClusterSettingUnusable { key: String, why: String } = "cluster_setting_unusable", "the cluster's setting {key} cannot be used: {why}", "mend it, or remove it (`pghactl config set NAME=null`)";
    /// Settings.
    AlterSystemRefused { setting: String, value: String, why: String } = "alter_system_refused", "{setting} = '{value}' is set by ALTER SYSTEM on this member, and Postgres would not start with it: {why}", "ALTER SYSTEM RESET it; the agent takes it out of postgresql.auto.conf before the next start";
    /// Settings.
    AlterSystemUndone { setting: String, value: String, why: String } = "alter_system_undone", "{setting} = '{value}' was set by ALTER SYSTEM on this member, and taken back before a start, because Postgres would not have started with it: {why}", "set what is right for the cluster with `pghactl config set`; this is told until the agent is restarted";
    /// Settings.
    StartRefused { why: String } = "start_refused", "Postgres would not start with the configuration files that others write: {why}", "mend postgresql.base.conf in the data directory, or what it includes";
    /// Settings.
    WalLevelKept { value: String, slots: String } = "wal_level_kept", "wal_level = {value} is asked for, and logical is given: without it Postgres would not start, for there are logical slots ({slots})", "drop those that nobody needs (`SELECT pg_drop_replication_slot(name)`), or ask for logical (`pghactl config set`)";
    /// Slots.
    LogicalSlotsUnmade { slots: String, value: String } = "logical_slots_unmade", "the cluster's settings name logical slots ({slots}), and Postgres runs with wal_level = {value}: they are not made", "set wal_level = logical for the cluster (`pghactl config set postgresql.parameters.wal_level=logical`) and restart all members, or take those slots out of `slots`";
    /// Settings.
    FileRefused { place: String, why: String } = "file_refused", "Postgres refuses {place}: {why}; a reload takes none or not all of its configuration, and the next start may fail", "mend that line, then `SELECT pg_reload_conf()`";
    /// Settings.
    HbaRefused { line: String, why: String } = "hba_refused", "the line `{line}` of `hba` would be refused by Postgres: {why}; the lines in force stay as they are, and where there are none they end before it", "mend `hba` of [postgres] in the inventory (agent.toml)";
    /// Settings.
    AlterSystem { setting: String, value: String } = "alter_system", "{setting} = '{value}' is set by ALTER SYSTEM on this member alone, and overrides the cluster's value", "ALTER SYSTEM RESET it, and set it for the cluster with `pghactl config set`";
    /// Configuration.
    CertificateEnds { file: String, on: String } = "certificate_ends", "the certificate {file} is good until {on}: then this member loses ZooKeeper and the other members", "run `pgha-install`; if you use your own CA, renew it or sign the requests that the installer writes";
    /// Configuration.
    ConfigurationWaits { keys: String } = "configuration_waits", "agent.toml has other values for {keys} than the agent runs with", "`systemctl restart pgha-agent` takes them up; Postgres runs on";
    /// Configuration.
    ConfigurationRefused { why: String } = "configuration_refused", "agent.toml cannot be used, and the agent goes on with what it has read before: {why}", "mend the file, then `systemctl reload pgha-agent`: with this one the agent would not start";
    /// Replication.
    ConfirmsNothing { member: NodeName } = "confirms_nothing", "commits wait for {member}, which streams and confirms nothing", "look at that member: its disk, its network, and where synchronous_commit is remote_apply whether somebody has paused its replay (`SELECT pg_wal_replay_resume()`)";

    /// ZooKeeper, as this host sees it.
    ZooKeeperReduced { serving: usize, servers: usize, missing: String, spare: usize } = "zookeeper_reduced", "{serving} of {servers} ZooKeeper servers serve this host, {missing} not: it can do without {spare} more", "see whether pgha-zookeeper runs there, and whether this host reaches it";
    ZooKeeperAtLimit { serving: usize, servers: usize, missing: String } = "zookeeper_at_limit", "only {serving} of {servers} ZooKeeper servers serve this host, {missing} not: one more loss stops the cluster", "see whether pgha-zookeeper runs there, and whether this host reaches it";
    ZooKeeperSlow { limit: Millis, margin: Millis } = "zookeeper_slow", "ZooKeeper has taken more than {limit} to answer within the last minute; a lease bears {margin} at each renewal", "see whether the disks and processors of the ZooKeeper hosts are overloaded; timing.profile = \"wide\" bears more";
}

/// The codes of findings that mean that a rewind, a clone, a restore or a restart would fail.
pub const ENDANGER_RECOVERY: [&str; 13] = [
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
    "role_broken",
    "start_refused",
    "stray_timeline",
];

/// Where a setting of `postgresql.conf` was asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// For every member.
    Cluster,
    /// For one.
    Member,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cluster => "the cluster's settings",
            Self::Member => "agent.toml",
        })
    }
}

/// What an operator should know, as far as one observation shows it.
pub fn findings(of: &Settings, memory: &Memory, observation: &Observation) -> BTreeSet<Finding> {
    let mut found = BTreeSet::new();
    found.extend(settings(memory, observation));
    if let Postgres::Running(running) = &observation.postgres
        && let Role::Standby(standby) = &running.role
        && standby.paused
    {
        let asked = || "somebody has asked for that (pg_wal_replay_pause)".to_owned();
        found.insert(Finding::ReplayPaused { why: standby.shortage.as_ref().map_or_else(asked, Shortage::to_string) });
    }
    found.extend(failing(observation));
    found.extend(observation.logins.as_ref().filter(|it| it.lasted >= of.timing.heartbeat).map(|failure| {
        let why = failure.why.clone();
        if failure.cause.is_local() { Finding::LoginsFail { why } } else { Finding::LoginsBlocked { why } }
    }));
    found.extend(match observation.disk {
        Disk::Sound => None,
        Disk::Full => Some(Finding::DiskFull),
        disk @ (Disk::ReadOnly | Disk::Hung) => Some(Finding::DiskBroken { disk }),
    });
    found.extend(
        observation.last_death.as_ref().map(|death| Finding::PostgresDied {
            at: IsoTime::utc(death.at).to_string(),
            why: death.failure.why.clone(),
        }),
    );
    found.extend(servers(&observation.ensemble));
    found.extend(slowness(&of.timing, &observation.ensemble));
    if let (Postgres::Running(running), Dcs::Seen(cluster)) = (&observation.postgres, &observation.dcs) {
        match &running.role {
            Role::Primary(primary) => {
                found.extend(undeclared(cluster, primary));
                let stray = observation.archived_timeline.filter(|timeline| *timeline > running.timeline);
                found.extend(stray.map(|timeline| Finding::StrayTimeline { timeline }));
                found.extend(lost_slots(cluster, primary));
                found.extend(namesakes(memory, observation.now, cluster, primary));
                found.extend(held_up(memory, observation.now, cluster));
                found.extend(observation.places.iter().flat_map(|it| taken(&of.me, cluster, primary, it)));
            }
            Role::Standby(standby) => {
                found.extend(no_place(cluster, observation, standby));
                found.extend(uncopied(of, memory, observation.now));
            }
        }
        found.extend(observation.places.iter().flat_map(|it| short(cluster, it)));
    }
    let full =
        observation.places.filter(|places| matches!(observation.postgres, Postgres::Running(_)) && places.is_full());
    found.extend(full.map(|it| Finding::ConnectionsTaken { connections: it.connections, reserved: it.reserved }));
    found
}

fn listed<'a, T: fmt::Display + 'a>(names: impl IntoIterator<Item = &'a T>) -> String {
    let names: Vec<String> = names.into_iter().map(ToString::to_string).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// Logical slots that a failover would lose.
fn undeclared(cluster: &Cluster, primary: &Primary) -> Option<Finding> {
    let permanent = cluster.permanent_slots();
    let declared = |slot: &&SlotName| permanent.contains_key(*slot);
    let slots: Vec<&SlotName> = primary.slots.logical.keys().filter(|slot| !declared(slot)).collect();
    (!slots.is_empty()).then(|| Finding::LogicalSlotsUndeclared { slots: listed(slots) })
}

/// Permanent logical slots that have existed, and that this primary cannot serve.
fn lost_slots(cluster: &Cluster, primary: &Primary) -> Vec<Finding> {
    let lost = |slot: &SlotName| {
        let how = match primary.slots.logical.get(slot) {
            Some(it) if it.invalidated => "is invalidated (it exceeded max_slot_wal_keep_size)",
            None if cluster.status.logical_slots.contains_key(slot) => {
                "is missing (it was dropped, or this member had no copy when it was promoted)"
            }
            Some(_) | None => return None,
        };
        Some(Finding::LogicalSlotLost { slot: slot.clone(), how })
    };
    cluster.settings().logical_slots().filter_map(lost).collect()
}

/// What a primary has no more places for, or soon will not have.
fn taken(me: &NodeName, cluster: &Cluster, primary: &Primary, has: &Places) -> Vec<Finding> {
    let without = WithoutPlace::of(me, cluster, primary, has);
    let mut found = Vec::new();
    if !without.slot.is_empty() {
        let (members, unused) = (listed(&without.slot), listed(places::unused(cluster, &primary.slots)));
        found.push(Finding::SlotsTaken { places: has.slots, members, unused });
    }
    if !without.sender.is_empty() {
        found.push(Finding::WalsendersTaken { places: has.senders, members: listed(&without.sender) });
    }
    let strangers: BTreeSet<&SlotName> = places::strangers(cluster, &primary.slots).collect();
    let left = has.slots.saturating_sub(u32::try_from(strangers.len()).unwrap_or(u32::MAX));
    let needed = places::slots_of_members(cluster);
    if left < needed && !strangers.is_empty() {
        found.push(Finding::SlotsCrowded { slots: listed(strangers), left, needed });
    }
    found
}

/// What Postgres does not get done.
fn failing(observation: &Observation) -> Option<Finding> {
    let Failure { class, why } = match observation.failing.as_ref()? {
        Failing::Streaming(failure) => failure.clone(),
        Failing::Archiving { why, last } => {
            let last = last.map_or_else(|| "none yet".to_owned(), |last| IsoTime::utc(last).to_string());
            return Some(Finding::ArchivingFails { why: why.clone(), last });
        }
    };
    let upstream = match &observation.postgres {
        Postgres::Running(running) => match &running.role {
            Role::Standby(standby) => standby.upstream.clone(),
            Role::Primary(_) => None,
        },
        _ => None,
    };
    let leader = || match &observation.dcs {
        Dcs::Seen(cluster) => cluster.leader.as_ref().map(|leader| leader.name.clone()),
        Dcs::Silent { .. } => None,
    };
    let from = upstream.or_else(leader)?;
    Some(match class {
        Class::Crowded => Finding::NoPlace { leader: from },
        Class::Unreachable | Class::Refused | Class::Environment => Finding::StreamRefused { from, why },
        Class::Data | Class::Other => Finding::StreamBroken { from, why },
    })
}

/// Permanent logical slots that a standby could not copy, or has waited for in vain.
fn uncopied(of: &Settings, memory: &Memory, now: Instant) -> Option<Finding> {
    let failed = memory.backoff.as_ref().filter(|backoff| backoff.kind == JobKind::CopySlots);
    let missing = memory.slot_copies.iter().filter(|(_, copying)| {
        copying.missing.is_some_and(|since| failed.is_some() || now.since(since) >= of.stall_timeout)
    });
    let slots: Vec<&SlotName> = missing.map(|(slot, _)| slot).collect();
    let why = failed.map_or("none that could be used here has come yet", |backoff| &backoff.failure.why).to_owned();
    (!slots.is_empty()).then(|| Finding::LogicalSlotsMissing { slots: listed(slots), why })
}

/// The leader has said that it has none.
fn no_place(cluster: &Cluster, observation: &Observation, standby: &Standby) -> Option<Finding> {
    let leader = cluster.leader.as_ref().map(|leader| &leader.name).filter(|_| !standby.streaming)?;
    let answer = observation.peers.as_ref()?.positions.get(leader)?;
    answer.no_place.then(|| Finding::NoPlace { leader: leader.clone() })
}

/// Fewer places than the members need, whoever takes them.
fn short(cluster: &Cluster, has: &Places) -> impl Iterator<Item = Finding> {
    let needed = places::needed(cluster);
    let places = [
        ("max_wal_senders", has.senders, needed),
        ("max_replication_slots", has.slots, needed),
        ("superuser_reserved_connections", has.reserved, places::RESERVED),
    ];
    let short = places.into_iter().filter(|(_, value, needed)| value < needed);
    short.map(|(setting, value, needed)| Finding::PlacesShort { setting, value, needed })
}

fn settings(memory: &Memory, observation: &Observation) -> impl Iterator<Item = Finding> {
    let synchronous = match &observation.dcs {
        Dcs::Seen(cluster) => cluster.settings().is_synchronous(),
        Dcs::Silent { .. } => false,
    };
    let episodes = memory.overrides.by_setting.iter().map(|(setting, episode)| {
        let (setting, by) = (setting.clone(), episode.by.clone());
        match episode.ended {
            None => Finding::SettingOverridden { setting, value: episode.value.clone(), by },
            Some(_) => Finding::SettingWasOverridden { cost: cost(&setting, episode), setting, by },
        }
    });
    let users = observation.settings.iter().filter(|setting| !setting.is_overridden()).flat_map(move |it| {
        let (setting, value) = (it.name.clone(), it.value.clone());
        let weak = weakness(&setting, &value, synchronous).map(|why| Finding::WeakSetting {
            setting: setting.clone(),
            value: value.clone(),
            whose: String::new(),
            why,
        });
        let waits = it.awaits_restart().then(|| Finding::SettingAwaitsRestart {
            setting: setting.clone(),
            value: value.clone(),
            cost: cost_until_restart(&setting, &value),
        });
        let altered = (it.origin == Origin::AlterSystem).then_some(Finding::AlterSystem { setting, value });
        weak.into_iter().chain(waits).chain(altered)
    });
    episodes.chain(users).collect::<Vec<_>>().into_iter()
}

/// What it costs that a value of pgha's own waits for a restart.
fn cost_until_restart(setting: &str, value: &str) -> &'static str {
    match (setting, value) {
        ("archive_mode", "off") => ": no WAL is archived, which every restore needs; take a backup after the restart",
        ("archive_mode", _) => ": WAL that nobody archives piles up in pg_wal",
        ("hot_standby", "off") => ": as a standby it answers nobody, not even its agent",
        ("wal_log_hints", "off") => ": without data checksums it has to be copied where it could be rewound",
        ("recovery_target_timeline", _) => ": as a standby it does not follow the next primary",
        _ => "",
    }
}

/// What an override that is over cost.
fn cost(setting: &str, episode: &Episode) -> String {
    let (Some(from), Some(to)) = (episode.from, episode.to) else { return String::new() };
    match setting {
        "synchronous_standby_names" => format!(": commits between {from} and {to} may not have waited for a standby"),
        "archive_command" | "archive_library" => {
            format!(": WAL between {from} and {to} may not have been archived; pgha archives again what is still there")
        }
        _ => String::new(),
    }
}

/// How many servers of ZooKeeper may still be lost.
fn servers(ensemble: &Ensemble) -> Option<Finding> {
    let servers = ensemble.servers.len();
    let missing: Vec<&str> =
        ensemble.servers.iter().filter(|(_, serves)| !**serves).map(|(address, _)| address.as_str()).collect();
    let serving = servers - missing.len();
    // Where none serves the reason of each decision says so.
    if missing.is_empty() || serving == 0 {
        return None;
    }
    let missing = missing.join(", ");
    Some(match serving.saturating_sub(servers / 2 + 1) {
        0 => Finding::ZooKeeperAtLimit { serving, servers, missing },
        spare => Finding::ZooKeeperReduced { serving, servers, missing, spare },
    })
}

/// Whether answers of ZooKeeper have come near to what a lease bears.
fn slowness(timing: &Timing, ensemble: &Ensemble) -> Option<Finding> {
    let (limit, margin) = (timing.late(), timing.renewal_margin());
    (ensemble.slowest > limit).then_some(Finding::ZooKeeperSlow { limit, margin })
}

/// A standby announces its name, and Postgres ends a connection that is dead (`wal_sender_timeout`), within this.
const INTRODUCTION: Millis = Millis::from_secs(15);

/// Connections that bear a member's name, or one that its standby has had, and are not that standby.
fn namesakes<'a>(
    memory: &'a Memory,
    now: Instant,
    cluster: &'a Cluster,
    primary: &'a Primary,
) -> impl Iterator<Item = Finding> + 'a {
    primary.senders.iter().filter(|sender| cluster.standby_at(sender).is_none()).filter_map(move |sender| {
        let stays =
            || memory.leading.strangers.get(&sender.name).is_some_and(|since| now.since(*since) >= INTRODUCTION);
        let stream = StreamName::parse(&sender.name).filter(|_| sender.borrowed || stays());
        let named = |member: &&NodeName| {
            member.as_str().eq_ignore_ascii_case(&sender.name)
                || stream.as_ref().is_some_and(|it| it.member() == *member)
        };
        let member = cluster.members.keys().find(named)?.clone();
        let client = sender.client.clone().unwrap_or_else(|| "this host".to_owned());
        Some(Finding::Namesake { member, client })
    })
}

/// A disk or a network that pauses for less than this holds commits up, and is no standing condition.
const HELD_UP: Millis = Millis::from_secs(15);

/// Synchronous standbys that confirm nothing, and that no other standby could replace.
fn held_up<'a>(memory: &'a Memory, now: Instant, cluster: &'a Cluster) -> impl Iterator<Item = Finding> + 'a {
    let still = memory.leading.unconfirmed.iter().filter(move |(_, still)| now.since(still.since) >= HELD_UP);
    let recorded = still.filter(|(name, _)| cluster.sync.standbys.contains(*name));
    recorded.map(|(member, _)| Finding::ConfirmsNothing { member: member.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_server_is_told_with_what_the_next_one_costs() {
        let seen = |serve: &[bool]| {
            let servers = serve.iter().enumerate().map(|(n, serves)| (format!("zk{n}:2181"), *serves)).collect();
            servers_of(servers).as_ref().map(Finding::code)
        };
        assert_eq!(seen(&[true, true, true]), None);
        assert_eq!(seen(&[true, false, true]), Some("zookeeper_at_limit"));
        assert_eq!(seen(&[true, false, false]), Some("zookeeper_at_limit"));
        assert_eq!(seen(&[false, false, false]), None, "the reason says so");
        assert_eq!(seen(&[true, false, true, true, true]), Some("zookeeper_reduced"));
        assert_eq!(seen(&[true, false, false, true, true]), Some("zookeeper_at_limit"));
        let one = servers_of([("zk0:2181".to_owned(), true), ("zk1:2181".to_owned(), false)].into());
        let text = one.expect("one is lost").to_string();
        assert!(text.contains("only 1 of 2 ZooKeeper servers serve this host, zk1:2181 not"), "{text}");
    }

    fn servers_of(all: std::collections::BTreeMap<String, bool>) -> Option<Finding> {
        servers(&Ensemble { servers: all, ..Ensemble::default() })
    }

    #[test]
    fn answers_that_come_near_to_what_a_lease_bears_are_told() {
        let timing = Timing::default();
        let slow = |slowest: u64| slowness(&timing, &Ensemble { slowest: Millis(slowest), ..Ensemble::default() });
        assert_eq!(slow(500), None);
        let told = Finding::ZooKeeperSlow { limit: Millis(500), margin: Millis(2500) };
        assert_eq!((slow(501), slow(3000)), (Some(told.clone()), Some(told)), "it stays the same while it lasts");
    }

    #[test]
    fn codes_are_unique() {
        let codes: BTreeSet<_> = Finding::TABLE.iter().map(|row| row.0).collect();
        assert_eq!(codes.len(), Finding::TABLE.len());
        assert!(ENDANGER_RECOVERY.iter().all(|code| codes.contains(code)));
    }

    /// `docs/reference/findings.md` is made from the table above; `PGHA_BLESS=1` writes it anew.
    #[test]
    fn the_documentation_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/findings.md");
        let mut text = String::from(
            "# Findings\n\n\
             A finding is a problem that a member reports while it keeps working. `pghactl why` shows each with its advice,\n\
             `GET /pgha` lists them in `findings`, and the metric `pgha_finding` counts them by code. The log records when a\n\
             finding appears and when it clears.\n\n\
             Generated from `crates/pgha-core/src/finding.rs`.\n\n\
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
