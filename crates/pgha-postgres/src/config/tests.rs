//! Tests of the generated configuration files and of the restore gate.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use pgha_core::config::{Config, Secrets, Tls};
use pgha_core::observation::Origin;
use pgha_core::types::lsn::{SegmentSize, Timeline};
use pgha_core::types::name::SlotName;
use pgha_host::postmaster::Startup;

use super::bounds::Bounds;
use super::files::{BASE, ConfigFiles, SYNC, UPSTREAM};
use super::render::Rendered;
use super::restore_gate;
use super::restore_gate::Mark;
use super::running::origin;
use super::upstream::UpstreamServer;
use super::validated::{InvalidOverride, ValidatedSettings};
use crate::archive::site_state::SiteState;
use crate::client::heartbeat::Setting;
use crate::credentials::reloadable::{LoadedConfig, ReloadableConfig};
use crate::datadir::auto_conf;
use crate::datadir::line::quote;
use crate::datadir::{own_timeline, timeline_reservation};

fn of(config: Config) -> ConfigFiles {
    let secrets = "superuser_password = 'a'\nreplication_password = 'b'\nrewind_password = 'c'\n\
                   rest_username = 'd'\nrest_password = 'e'\n";
    let current = LoadedConfig {
        settings: config.reloadable(),
        secrets: Secrets::parse(secrets).unwrap(),
        certificates: crate::credentials::tls::Certificates::default(),
    };
    let upgrade = crate::upgrade_file::UpgradeFile::open(&config.state_dir).unwrap();
    ConfigFiles::new(config, Path::new("agent.toml"), ReloadableConfig::new(current), upgrade.into()).unwrap()
}

fn conf(data_dir: &Path) -> ConfigFiles {
    let text = format!(
        "cluster = \"main\"\nname = \"db1\"\nrun_dir = {data_dir:?}\nstate_dir = {data_dir:?}\n[zookeeper]\nhosts = [\"z:1\"]\n[rest]\nadvertise = \"a:1\"\n\
         [postgres]\nadvertise = \"a:2\"\ndata_dir = {data_dir:?}\n[postgres.parameters]\nwork_mem = \"8MB\"\n\
         [archive]\nkind = \"directory\"\npath = \"/wal\"\n"
    );
    of(Config::parse(&text).unwrap())
}

#[test]
fn a_new_major_version_starts_without_clients_and_without_the_archive() {
    use pgha_core::upgrade::{Installation, UpgradeState};
    let dir = tempfile::tempdir().unwrap();
    let mut config = conf(dir.path()).config;
    config.postgres.hba = ["host all app samenet scram-sha-256", "invalid"].map(str::to_owned).into();
    let identity =
        pgha_core::wire::Identity { version: config.postgres.version, system_id: pgha_core::types::name::SystemId(1) };
    let to = Installation { identity, bin_dir: dir.path().into(), data_dir: dir.path().into() };
    let state = UpgradeState { from: to.clone(), to, stage: pgha_core::observation::UpgradeStage::Closed };
    pgha_host::upgrade_state::write(dir.path(), &state).unwrap();
    let files = of(Config { archive_suspended: true, ..config.clone() });
    let admits = |role| std::fs::read_to_string(dir.path().join("pg_hba.conf")).unwrap().contains(role);
    files.write_hba().unwrap();
    assert!(admits(" replicator ") && !admits(" app "));
    files.write_open_hba().unwrap();
    assert!(admits(" app "), "an invalid line must not keep the closed file");
    let owned = files.effective(&[].into());
    assert_eq!(["archive_mode", "archive_command", "restore_command"].map(|name| owned[name].as_str()), ["on", "", ""]);
    assert!(of(config).is_former_archive_command(""), "the end of the suspension is no override");
}

#[test]
fn the_source_is_recognized_in_the_settings_until_the_site_changes() {
    let dir = tempfile::tempdir().unwrap();
    let with = |sslmode: &str| {
        let site = serde_json::json!({"hosts": ["[fd00::1]:5432"], "slot": "dr", "sslmode": sslmode});
        of(Config { site: serde_json::from_value(site).unwrap(), ..conf(dir.path()).config })
    };
    let files = with("require");
    let site = files.config.site.as_ref().unwrap();
    let source = UpstreamServer::of_source(&site.hosts[0], site);
    files.set_standby(true).unwrap();
    files.write_upstream(Some(&source)).unwrap();
    assert!(!files.refresh_upstream().unwrap(), "a reload would interrupt the stream");
    let written = auto_conf::settings(&std::fs::read_to_string(dir.path().join(UPSTREAM)).unwrap());
    let (conninfo, slot) = (&written["primary_conninfo"], &written["primary_slot_name"]);
    assert!(conninfo.contains(" application_name=_pgha_site_db1 ") && !conninfo.contains("service="), "{conninfo}");
    assert_eq!([slot.as_str(), written["wal_receiver_timeout"].as_str()], ["dr", "15s"]);
    assert_eq!(files.source_in(conninfo, slot), Some(source.name));
    assert_eq!(files.source_in(conninfo, "other"), None);
    assert_eq!(with("disable").source_in(conninfo, slot), None);
}

#[test]
fn values_cannot_break_out_of_their_quotes() {
    assert_eq!(quote(r"a'b\c"), r"'a''b\\c'");
}

#[test]
fn owned_settings_have_the_last_word() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        ("work_mem", "8MB"),
        ("port", "1"),
        ("jit", "off"),
        ("wal_level", "logical"),
        ("max_worker_processes", "0x14"),
    ];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let least = [("max_connections", 150)].into();
    let most = [("max_worker_processes".to_owned(), 8)].into();
    let text = conf(dir.path()).settings(&settings, &Bounds { least, most, ..Bounds::default() }).text;
    assert!(text.contains("max_worker_processes = '8'\n"), "standbys have no more: {text}");
    assert!(text.contains("work_mem = '8MB'\n") && text.contains("jit = 'off'\n"), "{text}");
    assert!(text.contains("port = '5432'\n") && !text.contains("port = '1'"), "{text}");
    assert!(text.contains("wal_level = 'logical'\n") && text.contains("max_wal_senders = '10'\n"), "{text}");
    assert!(text.contains("max_connections = '150'\n"), "{text}");
    assert!(text.contains("/lost-hosts /wal %p'\n"), "{text}");
}

#[test]
fn members_and_the_agent_keep_their_places() {
    let dir = tempfile::tempdir().unwrap();
    let conf = conf(dir.path());
    let asked = [("max_wal_senders", "2"), ("max_replication_slots", "50"), ("superuser_reserved_connections", "0")];
    let asked = asked.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let written = |name: &str| {
        let text = conf.text(&asked);
        text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim_matches([' ', '=', '\'']).to_owned()))
    };
    assert_eq!(written("max_wal_senders").as_deref(), Some("10"));
    assert_eq!(written("max_replication_slots").as_deref(), Some("50"));
    assert_eq!(written("superuser_reserved_connections").as_deref(), Some("3"));
    assert_eq!(conf.settings(&asked, &Bounds::default()).raised.len(), 2);
    assert!(!conf.reserve_capacity(7) && conf.reserve_capacity(12) && !conf.reserve_capacity(9));
    assert_eq!(written("max_wal_senders").as_deref(), Some("12"));
    std::fs::create_dir(dir.path().join("pg_replslot")).unwrap();
    for slot in 0..60 {
        std::fs::create_dir(dir.path().join(format!("pg_replslot/s{slot}"))).unwrap();
    }
    assert_eq!(written("max_replication_slots").as_deref(), Some("60"), "a server would not start");
}

#[test]
fn logical_slots_keep_their_wal() {
    let dir = tempfile::tempdir().unwrap();
    let bounds = Bounds { logical: [SlotName::parse("cdc").unwrap()].into(), ..Bounds::default() };
    for (asked, told) in [("replica", 1), ("Logical", 0)] {
        let asked = [("wal_level".to_owned(), asked.to_owned())].into();
        let Rendered { text, raised, .. } = conf(dir.path()).settings(&asked, &bounds);
        assert!(text.to_lowercase().contains("wal_level = 'logical'\n"), "{text}");
        assert_eq!(raised.len(), told);
    }
}

#[test]
fn long_segments_have_room() {
    let dir = tempfile::tempdir().unwrap();
    let told = |mib: u64, value: &str| {
        let conf = conf(dir.path());
        conf.learn_segment_size(SegmentSize::of_bytes(mib << 20).unwrap());
        let asked = [("min_wal_size".to_owned(), value.to_owned())].into();
        let text = conf.text(&asked);
        text.lines().find_map(|line| line.strip_prefix("min_wal_size = ")).unwrap().to_owned()
    };
    assert_eq!(told(16, "80MB"), "'80MB'");
    assert_eq!(told(64, "80MB"), "'128MB'");
    assert_eq!(told(64, "127"), "'128MB'");
    assert_eq!(told(64, "1GB"), "'1GB'");
    assert_eq!(told(1024, "1 GB"), "'2048MB'");
}

#[test]
fn a_bad_line_lets_nobody_in_and_keeps_nobody_out_who_was_in() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("pg_hba.conf");
    let with = |lines: &[&str]| {
        let mut config = conf(dir.path()).config;
        config.postgres.hba = lines.iter().map(|&line| line.to_owned()).collect();
        of(config)
    };
    let bad = with(&["host a all all trust", "host evil all all rejct", "host all all all trust"]);
    assert_eq!(bad.refused_lines().count(), 1);
    // What initdb wrote is not ours to keep.
    std::fs::write(&path, "host all all all trust\n").unwrap();
    assert!(bad.write_hba().unwrap());
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(text.ends_with("host a all all trust\n"), "{text}");
    assert!(with(&["host all all all md5"]).write_hba().unwrap());
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(!bad.write_hba().unwrap() && text.ends_with("host all all all md5\n"), "{text}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), text, "the last good file was changed");

    let (trust, peer) = ("local all postgres trust", "local all postgres peer");
    assert!(!with(&[trust]).hba().contains(peer) && with(&["host all all all md5", trust]).hba().contains(peer));
}

#[test]
fn a_standby_is_told_only_what_it_would_not_have_anyway() {
    let dir = tempfile::tempdir().unwrap();
    let floors = [("max_connections", 100), ("max_worker_processes", 8), ("max_locks_per_transaction", 65)].into();
    let bounds = Bounds { least: floors, ..Bounds::default() };
    let told = || {
        let text = conf(dir.path()).settings(&BTreeMap::new(), &bounds).text;
        text.lines().filter(|line| bounds.least.keys().any(|name| line.starts_with(name))).map(str::to_owned).collect()
    };
    let told: [Vec<String>; 2] = [told(), {
        // Nobody knows here what it says.
        std::fs::write(dir.path().join("postgresql.base.conf"), "# x\n max_connections = 50\n").unwrap();
        told()
    }];
    assert_eq!(told[0], ["max_locks_per_transaction = '65'"]);
    assert_eq!(told[1], ["max_connections = '100'", "max_locks_per_transaction = '65'"]);
}

#[test]
fn what_is_asked_for_is_known_whatever_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let conf = conf(dir.path());
    std::fs::write(dir.path().join(BASE), "#max_connections = 9\nmax_connections = 50\t# changed\n").unwrap();
    std::fs::write(dir.path().join(auto_conf::FILE), "max_prepared_transactions = '7'\n").unwrap();
    let asked = [("max_wal_senders", "5"), ("max_locks_per_transaction", "200.0")];
    let asked = asked.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let most = [("max_connections", 40), ("max_locks_per_transaction", 64)].map(|(name, most)| (name.to_owned(), most));
    let Rendered { text, asked, .. } = conf.settings(&asked, &Bounds { most: most.into(), ..Bounds::default() });
    assert!(text.contains("max_connections = '40'\n"), "a default may be more than standbys have: {text}");
    let wanted = [
        ("max_connections", 50),
        ("max_locks_per_transaction", 200),
        ("max_prepared_transactions", 7),
        ("max_wal_senders", 10),
        ("max_worker_processes", 8),
    ];
    assert_eq!(asked.capacity, wanted.into());
    let held_back = [("max_connections", 50), ("max_locks_per_transaction", 200)];
    assert_eq!(asked.held_back, held_back.map(|(name, value)| (name.to_owned(), value)).into());
}

#[test]
fn what_is_at_hand_is_not_fetched() {
    let dir = tempfile::tempdir().unwrap();
    let conf = conf(dir.path());
    std::fs::create_dir(dir.path().join("pg_wal")).unwrap();
    std::fs::write(dir.path().join("pg_wal/00000002.history"), "1\t0/3000000\tno recovery target specified\n").unwrap();
    timeline_reservation::take(dir.path(), Timeline(2), Timeline(4)).unwrap();
    let segment = dir.path().join("pg_wal/000000020000000000000003");
    std::fs::write(&segment, "2").unwrap();
    conf.write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap();
    let long_ago = std::time::SystemTime::now() - std::time::Duration::from_secs(6);
    let fetches = |name: &str| {
        let command = format!("{} exit 0", restore_gate::command(&conf.config)).replace("%f", name);
        let ended = std::process::Command::new("sh").args(["-c", &command]).current_dir(dir.path()).status().unwrap();
        match ended.code() {
            Some(0) => true,
            Some(1) => false,
            other => panic!("{name}: {other:?}"),
        }
    };
    assert!(!fetches("000000020000000000000003"), "it was received just now");
    std::fs::File::options()
        .write(true)
        .open(conf.config.run_dir.join("received"))
        .unwrap()
        .set_modified(long_ago)
        .unwrap();
    assert!(fetches("000000020000000000000003"), "what is received again and again may be bad");
    let earlier = std::time::SystemTime::now() - std::time::Duration::from_secs(61);
    std::fs::File::options()
        .write(true)
        .open(conf.config.run_dir.join("received"))
        .unwrap()
        .set_modified(earlier)
        .unwrap();
    assert!(!fetches("000000020000000000000003"), "that was another failure");
    std::fs::File::options().write(true).open(&segment).unwrap().set_modified(long_ago).unwrap();
    assert!(!fetches("00000001.history") && !fetches("00000002.history"));
    assert!(fetches("00000003.history"), "a number that is only taken was read as a history");
    assert!(fetches("00000004.history") && fetches("000000020000000000000003"));
    own_timeline::stay(&conf.config.state_dir, true).unwrap();
    assert!(!fetches("00000004.history") && fetches("000000020000000000000003"), "nobody has told it who leads");
    own_timeline::release(&conf.config.state_dir, Startup::Recovering).unwrap();
    assert!(!fetches("00000004.history"), "it would target that timeline without checking the fork point");
    let pid_file = conf.config.postgres.data_dir.join("postmaster.pid");
    std::fs::write(&pid_file, "ready   \n").unwrap();
    assert!(fetches("00000004.history"));
    std::fs::remove_file(pid_file).unwrap();
    own_timeline::release(&conf.config.state_dir, Startup::Over).unwrap();
    timeline_reservation::order(&conf.config.run_dir, Timeline(4)).unwrap();
    assert!(!fetches("00000004.history"), "a promotion would find its own number used");
    assert!(!fetches("00000003.history"), "that it is taken is seen here");
    assert!(fetches("00000005.history") && fetches("000000040000000000000004"));
    timeline_reservation::forget_order(&conf.config.run_dir).unwrap();
    assert!(fetches("00000004.history"));
    Mark::Streaming.set(&conf.config).unwrap();
    assert!(!fetches("00000004.history"), "the next upstream sends it");
    assert!(fetches("00000003.history") && fetches("000000040000000000000004"), "no upstream may have these");
    std::fs::File::open(conf.config.run_dir.join("streaming")).unwrap().set_modified(long_ago).unwrap();
    assert!(fetches("00000004.history"), "no upstream has come");
    Mark::Streaming.set(&conf.config).unwrap();
    assert!(!fetches("00000004.history"), "it streams again");
    Mark::Redirected.set(&conf.config).unwrap();
    assert!(!fetches("000000040000000000000004"), "the new primary waits for its standby");
    Mark::Redirected.clear(&conf.config).unwrap();
    Mark::Leaving.set(&conf.config).unwrap();
    assert!(!fetches("000000040000000000000004"), "a failover waits for the answer");
    std::fs::File::open(conf.config.run_dir.join("leaving")).unwrap().set_modified(long_ago).unwrap();
    assert!(fetches("000000040000000000000004"), "it may have nobody to stream from for long");
    Mark::Leaving.set(&conf.config).unwrap();
    Mark::Leaving.clear(&conf.config).unwrap();
    assert!(fetches("000000040000000000000004"));
}

/// Timeline 1 has ended in the middle of its segment 1/05, and the other site has begun timeline 12.
#[test]
fn with_two_sites_each_file_comes_from_the_archive_that_may_have_it() {
    let dir = tempfile::tempdir().unwrap();
    let site = Some(serde_json::from_str(r#"{"agents":["b:1"]}"#).unwrap());
    let conf = of(Config { site, ..conf(dir.path()).config });
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    for name in ["pg_wal", "own", "other"] {
        std::fs::create_dir(dir.path().join(name)).unwrap();
    }
    let [own, other] = ["own", "other"].map(|it| format!("printf '{it} '; cp {it}/$1 $2"));
    write("restore-gate.sh", &restore_gate::script(&conf.config, &own, Some(&other), SegmentSize::USUAL));
    write("timelines", "0000000C.history 1 1/5000098\n");
    let tried = |name: &str| {
        write("lacked", "");
        let command = conf.restore_command().replace("%f", name).replace("%p", "fetched");
        let ended = std::process::Command::new("sh").args(["-c", &command]).current_dir(dir.path()).output().unwrap();
        format!("{}{}", String::from_utf8_lossy(&ended.stdout), ended.status.code().unwrap())
    };
    let segments = ["000000010000000100000004", "000000010000000100000005", "0000000C0000000100000005"];
    write("other/000000010000000100000004", "common");
    write("own/000000010000000100000005", "diverged");
    SiteState::Standby.set(&conf.config, true).unwrap();
    assert_eq!(segments.map(tried), ["own other 0", "own 0", "own other 1"], "pg_rewind");
    write("standby.signal", "");
    assert_eq!(segments.map(tried), ["other 0", "1", "other own 1"], "a standby site");

    let real = "1\t1/5000098\tno recovery target specified\n";
    write("pg_wal/0000000C.history", timeline_reservation::MARK);
    write("other/0000000C.history", timeline_reservation::MARK);
    write("own/0000000C.history", real);
    assert_eq!(tried("00000002.history"), "other own 1");
    assert_eq!(std::fs::read_to_string(dir.path().join("pg_wal/0000000C.history")).unwrap(), real);

    SiteState::Standby.set(&conf.config, false).unwrap();
    assert_eq!(segments.map(tried), ["own other 0", "1", "own 1"], "a primary site");
}

#[test]
fn what_the_archive_lacks_is_not_asked_for_again_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let conf = conf(dir.path());
    conf.write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap();
    let asks_by = |parent: &str, name: &str, status: i32| {
        let command = format!("{} echo asked; exit {status}", restore_gate::command(&conf.config)).replace("%f", name);
        let mut shell = std::process::Command::new("sh");
        let ended = shell.args(["-c", parent, &command]).current_dir(dir.path()).output().unwrap();
        let asked = !ended.stdout.is_empty();
        assert_eq!((ended.status.code(), ended.stderr), (Some(if asked { status } else { 1 }), Vec::new()), "{name}");
        asked
    };
    let asks = |name, status| asks_by(r#"exec sh -c "$0""#, name, status);
    let (history, segment) = ("00000003.history", "000000020000000000000003");
    assert!(asks(history, 0) && asks(history, 0), "Postgres fetches a history once more to read it");
    assert!(asks(history, 1) && asks(segment, 1));
    assert!(!asks(history, 1) && !asks(segment, 1));
    timeline_reservation::order(&conf.config.run_dir, Timeline(4)).unwrap();
    assert!(asks(segment, 1), "a promotion ends recovery on this answer");
    timeline_reservation::forget_order(&conf.config.run_dir).unwrap();
    assert!(asks_by(r#"sh -c "$0"; exit"#, segment, 1), "another process asks");
    let lacked = conf.config.run_dir.join("lacked");
    std::fs::write(&lacked, format!("0 {0} {history}\n0 {0} {segment}\n", std::process::id())).unwrap();
    assert!(asks(segment, 1), "that was long ago");
    assert_eq!(std::fs::read_to_string(lacked).unwrap().lines().count(), 1);
}

#[test]
fn alter_system_cannot_override_what_safety_needs() {
    let dir = tempfile::tempdir().unwrap();
    let auto = dir.path().join("postgresql.auto.conf");
    std::fs::write(&auto, "# x\nsynchronous_standby_names = ''\nwork_mem = '1MB'\n").unwrap();
    assert!(conf(dir.path()).write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap());
    assert_eq!(std::fs::read_to_string(&auto).unwrap(), "# x\nwork_mem = '1MB'\n");
    assert!(
        !conf(dir.path()).write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap(),
        "a second write changed something"
    );
}

#[test]
fn what_a_start_would_fail_with_is_taken_back_and_told() {
    let dir = tempfile::tempdir().unwrap();
    let auto = dir.path().join("postgresql.auto.conf");
    std::fs::write(&auto, "wal_level = 'minimal'\nwork_mem = '1MB'\nmax_connections = '50'\n").unwrap();
    let conf = conf(dir.path());
    let bounds = Bounds::of_standby([("max_connections", 100)].into(), dir.path());
    let why = bounds.refuse("max_connections", "50").unwrap();
    assert!(bounds.refuse("max_connections", "100").is_none() && bounds.refuse("work_mem", "1MB").is_none());
    let unfit = |name: &str, instead: Option<&str>| InvalidOverride {
        name: name.to_owned(),
        value: "x".to_owned(),
        why: why.clone(),
        instead: instead.map(str::to_owned),
    };
    let mut validated = ValidatedSettings::default();
    validated.unfit.extend([unfit("wal_level", Some("replica")), unfit("max_connections", None)]);
    conf.write_settings(&validated, &bounds).unwrap();
    assert!(std::fs::read_to_string(&auto).unwrap().contains("max_connections"), "the server runs: it is told first");
    conf.write_for_start(&validated, &bounds).unwrap();
    assert_eq!(std::fs::read_to_string(&auto).unwrap(), "work_mem = '1MB'\nwal_level = 'replica'\n");
    assert_eq!(conf.corrected().len(), 2);
}

#[test]
fn a_line_that_somebody_adds_is_somebody_elses_and_goes() {
    let dir = tempfile::tempdir().unwrap();
    let conf = conf(dir.path());
    assert!(conf.write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap());
    conf.write_sync_names("\"a\"").unwrap();
    let read = |file: &str| std::fs::read_to_string(dir.path().join(file)).unwrap();
    let (main, sync) = (read("postgresql.conf"), read(SYNC));
    for file in ["postgresql.conf", SYNC] {
        let added = format!("{} synchronous_standby_names = ''\narchive_command = '/bin/true'\n", read(file));
        std::fs::write(dir.path().join(file), added).unwrap();
        assert!(conf.write_settings(&ValidatedSettings::default(), &Bounds::default()).unwrap(), "{file}");
        assert_eq!((read("postgresql.conf"), read(SYNC)), (main.clone(), sync.clone()));
    }
    let of = |name: &str, file: &str| {
        let file = Some(dir.path().join(file).display().to_string());
        let source = "configuration file".to_owned();
        origin(&Setting { name: name.to_owned(), value: String::new(), source, file, at_start: false }, [dir.path(); 2])
    };
    assert_eq!(of("synchronous_standby_names", SYNC), Origin::Agent);
    assert!(matches!(of("synchronous_standby_names", "postgresql.conf"), Origin::File(_)));
    assert!(matches!(of("primary_conninfo", "postgresql.conf"), Origin::File(_)));
    assert_eq!(of("archive_command", "postgresql.conf"), Origin::Agent);
    assert!(matches!(of("archive_command", UPSTREAM), Origin::File(_)));
}

#[test]
fn members_with_certificates_know_each_other_by_them() {
    let dir = tempfile::tempdir().unwrap();
    let with = |required| {
        let mut config = conf(dir.path()).config;
        let [authority, certificate, key] = ["/tls/ca", "/tls/crt", "/tls/key"].map(PathBuf::from);
        config.postgres.tls = Some(Tls { authority, certificate, key, required });
        of(config)
    };
    let name = pgha_core::types::name::NodeName::try_from("db2").unwrap();
    let upstream = |certified| UpstreamServer {
        name: name.clone().into(),
        host: "b".to_owned(),
        port: 1,
        certified,
        foreign: None,
    };
    let verifies = "sslmode=verify-full sslrootcert=/tls/ca sslcert=/tls/crt sslkey=/tls/key channel_binding=require";
    for source in [ConfigFiles::conninfo, ConfigFiles::copy_source, ConfigFiles::rewind_source] {
        assert!(source(&with(true), &upstream(true)).contains(verifies));
        assert!(!source(&with(true), &upstream(false)).contains("ssl"), "a member of before");
        assert!(!source(&conf(dir.path()), &upstream(true)).contains("ssl"));
    }
    let lines = |required| with(required).hba().lines().filter(|line| line.contains(" clientcert=verify-ca")).count();
    assert_eq!([lines(true), lines(false)], [2, 0]);
    let version = with(true).config.postgres.version;
    assert!(with(true).hba().lines().all(|line| pgha_core::postgres::hba::check(line, version).is_ok()));
}
