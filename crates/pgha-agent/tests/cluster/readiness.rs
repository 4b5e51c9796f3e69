//! What a rewind, a clone and a failover will need is checked beforehand, and repaired if it is pgha's own.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::time::{Duration, Instant};

use pgha_core::diagnostics::finding::ENDANGER_RECOVERY;
use pgha_core::wire::rest::{BackupId, BackupState, BackupStatus};

use super::causes::{await_mended, run};
use super::misconfiguration::await_finding;
use super::{SOON, count, make_worms, one_member, two_members};
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::server::{postgres_version, require_pgbackrest};
use crate::world::{self, World};

/// Waits until a member's reason or one of its findings contains each of these texts.
async fn await_report(world: &mut World, name: &str, texts: &[&str]) {
    let mut report;
    wait_while!(
        {
            let why = world.member(name).why().await;
            report = why.map(|why| why.findings.iter().fold(why.reason, |all, it| format!("{all}\n{}", it.text)));
            !report.as_ref().is_some_and(|report| texts.iter().all(|text| report.contains(text)))
        },
        SOON,
        "{name} does not report {texts:?}: {report:?}\n{}",
        world.logs()
    );
}

pub(super) async fn await_log(world: &mut World, name: &str, text: &str) {
    wait_while!(!world.member(name).log().contains(text), SOON, "{name} does not log {text:?}\n{}", world.logs());
}

fn create_as_root(path: &Path, mode: u32) {
    fs::write(path, "x").unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_primary_repairs_the_roles_that_members_need() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    for member in [&primary, &standby] {
        let findings = world.member(member).why().await.unwrap().findings;
        let is_new = |code: &str| code == "role_repaired" || ENDANGER_RECOVERY.contains(&code);
        assert!(!findings.iter().any(|it| is_new(&it.code)), "a fresh cluster has {findings:?}");
    }
    let session = world.member(&primary).connect().await.unwrap();
    // The synchronous standby is disconnected, and cannot log in until the repair has committed.
    let damage = "SET synchronous_commit = local; \
        ALTER ROLE replicator NOLOGIN NOREPLICATION CONNECTION LIMIT 0 PASSWORD 'x' VALID UNTIL '2000-01-01'; \
        ALTER ROLE pgha_rewind SET session_preload_libraries = 'nosuch'; \
        ALTER ROLE pgha_rewind IN DATABASE postgres SET temp_file_limit = 0; \
        REVOKE ALL ON FUNCTION pg_stat_file(text, boolean) FROM pgha_rewind; \
        REVOKE CONNECT ON DATABASE postgres FROM PUBLIC; \
        ALTER ROLE postgres NOLOGIN PASSWORD NULL";
    session.batch_execute(damage).await.unwrap();
    session.batch_execute("SELECT pg_terminate_backend(pid) FROM pg_stat_replication").await.unwrap();
    let repairs = [
        "password, LOGIN, REPLICATION, VALID UNTIL, CONNECTION LIMIT",
        "settings, CONNECT privilege, EXECUTE privileges",
        "postgres was changed, and the agent has restored its password, LOGIN",
    ];
    await_report(&mut world, &primary, &repairs).await;
    make_worms(&mut world, &primary, 1).await;

    // A rotation in which the installer's statement comes before the reload is not undone.
    for member in [&primary, &standby] {
        let path = world.member(member).dir.join("secrets.toml");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace("\"rw\"", "\"rotated\"")).unwrap();
    }
    let repaired = world.member(&primary).log().matches("repaired a role").count();
    session.batch_execute("ALTER ROLE pgha_rewind PASSWORD 'rotated'; ALTER ROLE replicator NOLOGIN").await.unwrap();
    await_report(&mut world, &primary, &["has restored its LOGIN"]).await;
    assert_eq!(world.member(&primary).log().matches("repaired a role").count(), repaired + 1, "{}", world.logs());
    for member in [&primary, &standby] {
        world.member(member).authorized().reload().await.unwrap();
    }

    // The primary is lost before it can repair anything: its successor does, and the rewind works.
    world.await_heir(&primary, &standby, SOON).await;
    world.member(&primary).freeze_agent();
    let damage = "SET synchronous_commit = on; ALTER ROLE replicator RENAME TO other; \
                  DROP OWNED BY pgha_rewind; DROP ROLE pgha_rewind";
    run(&mut world, &primary, damage).await;
    world.member(&primary).power_off();
    world.await_primary(&[&primary], SOON).await;
    world.member(&primary).start();
    await_log(&mut world, &primary, "rewound source=").await;
    world.await_standbys(&[&primary], SOON).await;
    let log = fs::read_to_string(world.member(&standby).dir.join("state/postgres.log")).unwrap();
    assert!(!log.contains("SCRAM-SHA-256$") && !world.member(&standby).log().contains("rotated"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewind_or_clone_that_cannot_finish_waits_until_the_files_are_fixed() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 3).await;
    let [target, source] = [&primary, &standby].map(|name| world.member(name).dir.join("data"));

    // Each kind is reported, and the finding clears.
    let long = source.join("n".repeat(100));
    write_for_postgres(&long, "");
    nix::unistd::mkfifo(&source.join("fifo"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    symlink("/nonexistent", source.join("dangling")).unwrap();
    symlink(world.archive(), source.join("base/link")).unwrap();
    fs::create_dir(source.join("pg_wal/lost+found")).unwrap();
    fs::set_permissions(source.join("pg_wal/lost+found"), Permissions::from_mode(0o700)).unwrap();
    fs::set_permissions(&source, Permissions::from_mode(0o755)).unwrap();
    // The next full scan is due at once.
    restart_agent(&mut world, &standby);
    let kinds = ["more than 99 bytes", "FIFO", "cannot be followed", "silently leave out", "lost+found", "mode 0755"];
    await_report(&mut world, &standby, &kinds).await;
    for path in [long, source.join("fifo"), source.join("dangling"), source.join("base/link")] {
        fs::remove_file(path).unwrap();
    }
    fs::remove_dir(source.join("pg_wal/lost+found")).unwrap();
    fs::set_permissions(&source, Permissions::from_mode(0o700)).unwrap();
    await_mended(&mut world, &standby, "file_blocks_recovery").await;

    // Obstacles on both sides that are newer than any background scan.
    world.await_heir(&primary, &standby, SOON).await;
    world.member(&primary).power_off();
    world.await_primary(&[&primary], SOON).await;
    let (unwritable, unreadable) = (target.join("base/5/read-only"), source.join("pg_hba.conf.bak"));
    create_as_root(&unwritable, 0o644);
    create_as_root(&unreadable, 0o600);
    let control = fs::read(target.join("global/pg_control")).unwrap();
    world.member(&primary).start();
    await_report(&mut world, &primary, &["rewind was not started", "on this member", "read-only cannot be"]).await;
    fs::remove_file(unwritable).unwrap();
    await_report(&mut world, &primary, &["rewind was not started", &format!("on {standby}"), "pg_hba.conf.bak"]).await;
    assert!(await_finding(&mut world, &standby, "file_blocks_recovery").await.contains("pg_hba.conf.bak"));
    assert_eq!(fs::read(target.join("global/pg_control")).unwrap(), control, "the data was touched");
    give_to_postgres(&unreadable);
    world.await_standbys(&[&primary], SOON).await;
    assert!(!world.member(&primary).log().rsplit("pgha-agent started").next().unwrap().contains("rejoin_clone"));

    create_as_root(&source.join("base/stray"), 0o600);
    world.member(&primary).authorized().reinitialize().await.unwrap();
    await_report(&mut world, &primary, &["clone was not started", "base/stray"]).await;
    fs::remove_file(source.join("base/stray")).unwrap();
    world.await_standbys(&[&primary], SOON).await;
    assert_eq!(count(&mut world, &primary).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_keeps_its_own_settings_and_logs_through_a_rewind_and_a_clone() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    for (name, size) in [(&primary, "5MB"), (&standby, "6MB")] {
        run(&mut world, name, &format!("ALTER SYSTEM SET work_mem = '{size}'")).await;
        let data = world.member(name).dir.join("data");
        for directory in ["log", "conf.d"] {
            fs::create_dir(data.join(directory)).unwrap();
            give_to_postgres(&data.join(directory));
        }
        write_for_postgres(&data.join(format!("log/{name}.log")), name);
        write_for_postgres(&data.join(format!("conf.d/{name}.conf")), &format!("temp_buffers = '{size}'\n"));
        let base = fs::read_to_string(data.join("postgresql.base.conf")).unwrap();
        fs::write(data.join("postgresql.base.conf"), format!("{base}include 'conf.d/{name}.conf'\n")).unwrap();
        symlink("/etc/passwd", data.join("link")).unwrap();
    }
    world.await_heir(&primary, &standby, SOON).await;
    world.member(&primary).power_off();
    world.await_primary(&[&primary], SOON).await;
    world.member(&primary).start();
    let data = world.member(&primary).dir.join("data");
    for job in ["rewound source=", "cloned source="] {
        if job.starts_with("cloned") {
            // Only the log of this clone counts.
            fs::write(world.member(&primary).dir.join("agent.log"), "").unwrap();
            world.member(&primary).authorized().reinitialize().await.unwrap();
        }
        await_log(&mut world, &primary, job).await;
        world.await_standbys(&[&primary], SOON).await;
        let client = world.member(&primary).connect().await.unwrap();
        let sql = "SELECT current_setting('work_mem') || current_setting('temp_buffers')";
        assert_eq!(client.query_one(sql, &[]).await.unwrap().get::<_, String>(0), "5MB5MB", "{job}");
        let logs: Vec<_> = fs::read_dir(data.join("log")).unwrap().map(|it| it.unwrap().file_name()).collect();
        assert_eq!(logs, [format!("{primary}.log").as_str()], "{job}");
        assert!(data.join("link").is_symlink() && !data.with_extension("own").exists(), "{job}");
    }
}

/// Runs a program as postgres, and returns what it printed.
fn run_program(program: &str, args: &[&str]) -> String {
    let output = as_postgres(Path::new(program)).args(args).output().unwrap();
    assert!(output.status.success(), "{program} {args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// A restarted agent checks at once.
fn restart_agent(world: &mut World, name: &str) {
    world.member(name).kill_agent();
    world.member(name).start();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_cannot_be_restored_is_reported_and_replaced() {
    if !world::is_possible() {
        return;
    }
    require_pgbackrest();
    let mut world = World::new();
    let repository = world.archive().display().to_string();
    for name in ["one", "two"] {
        world.add(name);
        let member = world.member(name);
        let (dir, port) = (member.dir.display(), member.postgres_port);
        let config = format!(
            "[global]\nrepo1-path={repository}\nlock-path={dir}/run\nlog-level-file=off\ncompress-type=lz4\n\
             repo1-retention-full=2\nstart-fast=y\n[test]\npg1-path={dir}/data\npg1-port={port}\npg1-socket-path={dir}/run\n"
        );
        write_for_postgres(&member.dir.join("pgbackrest.conf"), &config);
        let archive = format!("kind = \"pgbackrest\"\nstanza = \"test\"\nconfig = \"{dir}/pgbackrest.conf\"");
        let path = format!("path = \"{repository}\"");
        member.edit(|text| text.replace(&path, "").replace("kind = \"directory\"", &archive));
    }
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    let dir = world.member("one").dir.display().to_string();
    let (config, state) = (format!("--config={dir}/pgbackrest.conf"), format!("{dir}/state"));
    run_program("pgbackrest", &[&config, "--stanza=test", "stanza-create"]);
    let (program, working_file) = (world.member("one").program.clone(), format!("{dir}/pgbackrest.conf"));
    let backup_with = |config: &str, args: &[&str]| {
        let mut command = as_postgres(&program);
        command.env("CONFIG", config).env("STANZA", "test").env("REPOSITORIES", format!("1={repository}"));
        command.env("FULL_ON", "7").env("RUNTIME_DIRECTORY", &state).arg("backup").args(args).output().unwrap()
    };
    let backup = |args: &[&str]| {
        let output = backup_with(&working_file, args);
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let check = || backup(&["check", &state]);
    let replace = |problem: &str, kind: &str| {
        let printed = check();
        assert!(printed.contains(problem) && printed.contains(&format!("starting a {kind} backup")), "{printed}");
        assert_eq!(check(), "");
    };
    let wal = format!("{repository}/archive/test/{}-1", postgres_version());
    let delete =
        |directory: &str, name: &str| run_program("find", &[directory, "-type", "f", "-name", name, "-delete"]);
    assert!(check().contains("there is no backup; checking again"));
    replace("there is no backup", "full");
    // As in an upgraded cluster, bundled backups follow one that is not.
    let unbundled = fs::read_to_string(&working_file).unwrap();
    write_for_postgres(Path::new(&working_file), &unbundled.replace("[global]", "[global]\nrepo1-bundle=y"));

    // All WAL up to the end of the backup, which the agent sees by itself.
    delete(&wal, "*");
    restart_agent(&mut world, "one");
    await_finding(&mut world, "one", "backup_unrestorable").await;
    check();
    replace("lacks 00000001", "diff");
    await_mended(&mut world, "one", "backup_unrestorable").await;

    // One segment after the backup.
    let client = world.member("one").connect().await.unwrap();
    client.batch_execute("CREATE TABLE t ()").await.unwrap();
    let segment: String = client.query_one("SELECT pg_walfile_name(pg_switch_wal())", &[]).await.unwrap().get(0);
    run_program("pgbackrest", &[&config, "--stanza=test", "check"]);
    delete(&wal, &format!("{segment}-*"));
    check();
    restart_agent(&mut world, "one");
    assert!(await_finding(&mut world, "one", "backup_unrestorable").await.contains(&segment));
    replace(&segment, "diff");

    // A file of the full backup, to which the newest one refers.
    delete(&format!("{repository}/backup/test"), "PG_VERSION*");
    check();

    // A replacement backup that fails is started again only after an hour.
    let working = fs::read_to_string(&working_file).unwrap();
    let failing = format!("{dir}/failing.conf");
    write_for_postgres(Path::new(&failing), &working.replace("pg1-socket-path=", "pg1-socket-path=/nonexistent"));
    let failed = backup_with(&failing, &["check", &state]);
    let printed = String::from_utf8_lossy(&failed.stdout);
    assert!(!failed.status.success() && printed.contains("starting a full backup"), "{failed:?}");
    for age in ["now", "59 minutes ago"] {
        run_program("touch", &["--no-create", "--date", age, &format!("{state}/answered")]);
        assert!(check().contains("although a backup was started for that within the last hour"), "{age}");
    }
    run_program("touch", &["--date", "61 minutes ago", &format!("{state}/answered")]);
    replace("lacks files-of-", "full");

    // A requested backup whose expire cannot remove a directory of root.
    let stuck = format!("{repository}/backup/test/20010101-000000F");
    fs::create_dir_all(format!("{stuck}/pg_data")).unwrap();
    fs::set_permissions(&stuck, Permissions::from_mode(0o755)).unwrap();
    write_for_postgres(&Path::new(&state).join("7.diff.request"), "");
    backup(&["serve", &state]);
    let status = BackupStatus::from_log(BackupId(7), &fs::read_to_string(format!("{state}/7.log")).unwrap());
    let [attempt] = status.attempts.as_slice() else { panic!("{status:?}") };
    assert!(status.state == BackupState::Succeeded && attempt.label.is_some(), "{status:?}");
    assert!(attempt.error.as_ref().unwrap().contains("Permission denied"), "{status:?}");
    assert_eq!(check(), "");
    restart_agent(&mut world, "one");
    assert!(await_finding(&mut world, "one", "expire_failed").await.contains("repo1"));
    fs::remove_dir_all(&stuck).unwrap();
    assert!(backup(&["take"]).contains("new backup label"));
    assert_eq!(backup(&["take"]), "", "a retry skips a repository that has its backup");
    await_mended(&mut world, "one", "expire_failed").await;

    // A standby whose pgBackRest cannot reach the repository.
    let broken = "[global]\nrepo1-host=127.0.0.1\nrepo1-host-type=tls\nlog-level-file=off\n";
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    write_for_postgres(&world.member("two").dir.join("pgbackrest.conf"), broken);
    restart_agent(&mut world, "two");
    assert!(await_finding(&mut world, "two", "repository_unusable").await.contains("repo1-host-cert-file"));
}

/// The CPU time of one of the agent's threads since it started.
fn cpu_time(world: &mut World, name: &str, thread_name: &str) -> Duration {
    let processes = world.member(name).processes().into_iter();
    let threads = processes.filter_map(|pid| fs::read_dir(format!("/proc/{pid}/task")).ok()).flatten().flatten();
    let nanoseconds = threads.filter_map(|thread| {
        let read = |file: &str| fs::read_to_string(thread.path().join(file)).ok();
        read("comm").filter(|name| name.trim_end() == thread_name)?;
        read("schedstat")?.split(' ').next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanoseconds.sum())
}

/// Measures one cycle: the scan that reports a file, and the pause that follows it. The next scan does not count,
/// because its CPU time varies with the machine's load and determines only the next pause.
#[tokio::test(flavor = "multi_thread")]
async fn checking_100_000_files_takes_less_than_one_percent_of_a_core() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    let database = world.member("one").dir.join("data/base/5");
    run_program("sh", &["-c", "cd \"$0\" && seq 1000000 1099999 | xargs touch", database.to_str().unwrap()]);
    create_as_root(&database.join("stray"), 0o600);
    restart_agent(&mut world, "one");
    await_finding(&mut world, "one", "file_blocks_recovery").await;
    let begun = Instant::now();
    let (scan, before) = (cpu_time(&mut world, "one", "readiness-files"), cpu_time(&mut world, "one", "readiness"));
    fs::remove_file(database.join("stray")).unwrap();
    let is_reported =
        |why: pgha_core::wire::PghaStatus| why.findings.iter().any(|it| it.code == "file_blocks_recovery");
    while world.member("one").why().await.is_none_or(is_reported) {
        // A debug build scans more slowly, and so pauses longer.
        assert!(begun.elapsed() < 10 * SOON, "no second scan\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let (cycle, used) = (begun.elapsed(), scan + cpu_time(&mut world, "one", "readiness").saturating_sub(before));
    eprintln!("{used:?} of CPU time in {cycle:?}");
    assert!(!scan.is_zero() && used * 100 < cycle, "{used:?} of CPU time in {cycle:?}");
}
