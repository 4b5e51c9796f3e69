//! Restored copies and restore tests, with real pgBackRest.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use pgha_core::restore::{Cause, CopyState, DatabaseDrop, Phase, Plan, Refusal, Request, Target, TestResult};
use tokio_postgres::{Client, NoTls};

use super::SOON;
use crate::place::give_to_postgres;
use crate::repository::{self, Repository, ask, await_copy, now, ready_copy, start_worker};
use crate::world::{self, MemberProcess, World};

async fn value(client: &Client, query: &str) -> String {
    client.query_one(&format!("SELECT ({query})::text"), &[]).await.unwrap().get(0)
}

async fn on_copy(copy: &CopyState, query: &str) -> String {
    in_database(copy, "postgres", query).await
}

async fn in_database(copy: &CopyState, database: &str, query: &str) -> String {
    value(&connect(copy, database).await, query).await
}

async fn connect(copy: &CopyState, database: &str) -> Client {
    let mut config = tokio_postgres::Config::new();
    config.host_path(&copy.connection.socket_dir).port(copy.connection.port).user(&copy.connection.user);
    let (client, connection) = config.dbname(database).connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

fn plan(member: &MemberProcess, target: Target) -> Result<Plan, Refusal> {
    ask(member, "plan", &Request::to(target).arguments())
}

fn remove(member: &MemberProcess) {
    assert_eq!(ask(member, "remove", &[]), Ok(true));
    assert!(!member.dir.join("data.restore").exists());
}

/// Leaves the only backup on the first timeline and the row on the second. Returns a session on the new primary.
async fn archive_a_row_after_failover(
    world: &mut World,
    repository: &Repository,
    primary: &str,
    standby: &str,
) -> Client {
    repository.backup(world.member(primary));
    world.await_heir(primary, standby, SOON).await;
    world.member(primary).power_off();
    world.await_primary(&[primary], SOON).await;
    let client = world.member(standby).connect().await.unwrap();
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    repository.segment(&value(&client, "pg_walfile_name(pg_switch_wal())").await).await;
    client
}

fn test(member: &MemberProcess, arguments: &[String]) -> Option<TestResult> {
    let result = ask(member, "test", arguments).unwrap();
    assert!(!member.dir.join("data.restore").exists(), "the test has left its copy");
    result
}

fn configure(member: &MemberProcess, keys: &str) {
    member.edit(|text| format!("{}[restore]\n{keys}\n", text.split("[restore]").next().unwrap()));
}

fn damage(backup: &Path) {
    let file = fs::File::options().write(true).open(backup.join("bundle/1")).unwrap();
    file.write_all_at(&[0x55; 64], 1000).unwrap();
}

const ROWS: &str = "SELECT string_agg(n::text, ',' ORDER BY n) FROM t";

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_has_the_rows_of_its_target() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let (client, space) = (member.connect().await.unwrap(), member.dir.join("space"));
    fs::create_dir(&space).unwrap();
    give_to_postgres(&space);
    client.batch_execute(&format!("CREATE TABLESPACE space LOCATION '{}'", space.display())).await.unwrap();
    client.batch_execute("CREATE TABLE t (n int) TABLESPACE space").await.unwrap();
    repository.backup(member);
    client.batch_execute("INSERT INTO t VALUES (1)").await.unwrap();
    let before = now(&client).await;
    let xid: String = client.query_one("INSERT INTO t VALUES (2) RETURNING xmin::text", &[]).await.unwrap().get(0);
    value(&client, "pg_create_restore_point('it''s here')").await;
    client.batch_execute("INSERT INTO t VALUES (3)").await.unwrap();

    // The worker is killed twice: while it restores the files, and when it is done.
    let request = Request::to(Target::Time(before));
    let first: CopyState = ask(member, "prepare", &request.arguments()).unwrap();
    let mut worker = start_worker(member);
    await_copy(member, |state| state.progress.restored_bytes > 0).await;
    worker.kill().and_then(|()| worker.wait()).unwrap();
    let mut worker = start_worker(member);
    let copy = await_copy(member, |state| state.phase == Phase::Ready).await;
    assert_eq!((on_copy(&copy, ROWS).await.as_str(), &copy.id), ("1", &first.id));
    assert_eq!(copy.first_discarded.unwrap().xid, xid.parse().ok());
    assert!(copy.last_commit.unwrap().time <= before);
    assert_eq!(on_copy(&copy, "current_setting('archive_mode') || current_setting('listen_addresses')").await, "off");
    let error = connect(&copy, "postgres").await.batch_execute("SELECT 'needle'::int").await.unwrap_err();
    let log = fs::read_to_string(copy.connection.socket_dir.join("postgres.log")).unwrap();
    assert!(format!("{error:?}").contains("needle") && log.contains("22P02") && !log.contains("needle"), "{log}");
    worker.kill().and_then(|()| worker.wait()).unwrap();
    assert!(!ask::<CopyState>(member, "prepare", &request.arguments()).unwrap().is_running);
    let other = ask::<CopyState>(member, "prepare", &Request::to(Target::Latest).arguments());
    assert_eq!(other.unwrap_err().cause, Cause::Busy);
    remove(member);
    assert!(!space.join("pgha.restore").exists());

    // Nothing has been committed since this time.
    let idle = Target::Time(now(&client).await);
    for (target, rows) in [(idle, "1,2,3"), (Target::Name("it's here".into()), "1,2")] {
        let copy = ready_copy(member, &Request::to(target)).await;
        assert_eq!(on_copy(&copy, ROWS).await, rows);
        assert_eq!(copy.first_discarded.is_some(), rows == "1,2", "{copy:#?}");
        remove(member);
    }
    assert_eq!(value(&client, ROWS).await, "1,2,3");

    // Recovery pauses between the lock of DROP TABLE and its commit.
    let request = Request::to(Target::Time(now(&client).await));
    client.batch_execute("DROP TABLE t").await.unwrap();
    let copy = ready_copy(member, &request).await;
    assert!(ask::<bool>(member, "release-locks", &[]).unwrap());
    assert_eq!(on_copy(&copy, ROWS).await, "1,2,3");
    assert_eq!(on_copy(&copy, "current_setting('transaction_read_only')").await, "on");
    let again = ready_copy(member, &request).await;
    assert_eq!(on_copy(&again, "pg_is_in_recovery()").await, "true", "it can become the primary");
    remove(member);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_amid_many_subtransactions_gives_way_to_an_earlier_one() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let (client, batch) = (member.connect().await.unwrap(), member.connect().await.unwrap());
    client.batch_execute("CREATE TABLE t (n int)").await.unwrap();
    let savepoints = format!("BEGIN; {}", "SAVEPOINT s; INSERT INTO t VALUES (0); ".repeat(100));
    for row in [1, 2] {
        batch.batch_execute(&savepoints).await.unwrap();
        repository.backup(member);
        client.batch_execute(&format!("INSERT INTO t VALUES ({row})")).await.unwrap();
        let request = Request::to(Target::Time(now(&client).await));
        client.batch_execute("INSERT INTO t VALUES (-1); DELETE FROM t WHERE n = -1").await.unwrap();
        batch.batch_execute("ROLLBACK").await.unwrap();
        match repository::copy(member, &request).await {
            Ok(copy) => assert_eq!((row, on_copy(&copy, ROWS).await.as_str()), (2, "1,2")),
            Err(refusal) => assert!(row == 1 && refusal.message.contains("64 subtransactions"), "{refusal}"),
        }
        ask::<bool>(member, "remove", &[]).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_ends_before_what_no_rollback_undoes() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let (client, space) = (member.connect().await.unwrap(), member.dir.join("space"));
    fs::create_dir(&space).unwrap();
    give_to_postgres(&space);
    client.batch_execute(&format!("CREATE TABLESPACE space LOCATION '{}'", space.display())).await.unwrap();
    client.batch_execute("CREATE DATABASE shop").await.unwrap();
    repository.backup(member);
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n; CREATE SEQUENCE s; SELECT setval('s', 500)").await.unwrap();
    let mut requests = Vec::new();
    for statement in ["SELECT setval('s', 1)", "DROP TABLESPACE space", "DROP DATABASE shop"] {
        requests.push(Request::to(Target::Time(now(&client).await)));
        client.batch_execute(statement).await.unwrap();
    }

    assert_eq!(on_copy(&ready_copy(member, &requests[0]).await, "SELECT last_value FROM s").await, "500");
    remove(member);
    let directories = "SELECT count(*) FROM pg_ls_dir('pg_tblspc') link, pg_ls_dir('pg_tblspc/' || link) entry";
    assert_eq!(on_copy(&ready_copy(member, &requests[1]).await, directories).await, "1");
    remove(member);
    let copy = ready_copy(member, &requests[2]).await;
    assert_eq!(in_database(&copy, "shop", "current_database()").await, "shop");
    assert!(matches!(&copy.warnings[..], [only] if only.starts_with("DROP DATABASE")), "{copy:#?}");
    remove(member);
    let xid = copy.first_discarded.unwrap().xid.unwrap();
    let copy = ready_copy(member, &Request { exclusive: true, ..Request::to(Target::Xid(xid)) }).await;
    assert_eq!(in_database(&copy, "shop", "current_database()").await, "shop");
    assert_eq!(on_copy(&copy, ROWS).await, "1");
    remove(member);
}

fn find_drop(member: &MemberProcess, name: &str) -> Result<DatabaseDrop, Refusal> {
    ask(member, "find-drop", &[format!("--database={name}")])
}

/// A copy for this database, from just before its last drop.
async fn before_drop(member: &MemberProcess, name: &str) -> CopyState {
    let target = Target::Lsn(find_drop(member, name).unwrap().lsn);
    let request = Request { exclusive: true, database: Some(name.to_owned()), ..Request::to(target) };
    let copy = ready_copy(member, &request).await;
    assert_eq!((&copy.warnings, ask(member, "release-locks", &[])), (&vec![], Ok(false)));
    let write = "BEGIN READ WRITE; CREATE TABLE written (); COMMIT";
    connect(&copy, name).await.batch_execute(write).await.unwrap();
    copy
}

async fn execute(member: &MemberProcess, database: &str, statements: &str) {
    member.connect_to(database).await.unwrap().batch_execute(statements).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_is_found_and_restored_without_the_others() {
    const NAME: &str = "-it's a=\"b\"";
    const QUOTED: &str = r#""-it's a=""b""""#;
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, standbys) = repository::cluster(&["one", "two"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    for (name, quoted) in [(NAME, QUOTED), ("other", "other")] {
        client.batch_execute(&format!("CREATE DATABASE {quoted}")).await.unwrap();
        execute(member, name, "CREATE TABLE t AS SELECT 1 AS n").await;
    }
    let client = archive_a_row_after_failover(&mut world, &repository, &primary, &standbys[0]).await;
    let member = world.member(&standbys[0]);
    let run = async |statements: &[&str]| {
        for statement in statements {
            client.batch_execute(statement).await.unwrap();
        }
    };
    let (mistake, checkpoint) = (format!("DROP DATABASE {QUOTED} WITH (FORCE)"), "TABLE pg_database; CHECKPOINT");
    execute(member, NAME, "INSERT INTO t VALUES (2)").await;
    let prepared = "BEGIN; INSERT INTO t VALUES (7); PREPARE TRANSACTION 'open'";
    execute(member, "other", prepared).await;
    let before = now(&client).await;
    // After a checkpoint, the name is only in a page image.
    run(&["SET wal_compression = lz4", checkpoint, &mistake]).await;
    let (found, after) = (find_drop(member, NAME).unwrap(), now(&client).await);
    assert!(found.time.is_some_and(|time| before < time && time < after), "{found:?}");
    execute(member, "other", "COMMIT PREPARED 'open'").await;
    // The image of the later drop still has the row of the first.
    let clone = format!("CREATE DATABASE {QUOTED} TEMPLATE other STRATEGY file_copy");
    run(&[&clone, "CREATE DATABASE late", "SET wal_compression = off", checkpoint, "DROP DATABASE late"]).await;
    assert_eq!(find_drop(member, NAME), Ok(found));
    assert!(find_drop(member, "late").unwrap().lsn > found.lsn);
    assert_eq!(find_drop(member, "other").unwrap_err().cause, Cause::NotFound);

    let copy = before_drop(member, NAME).await;
    assert_eq!(in_database(&copy, NAME, ROWS).await, "1,2");
    let other = on_copy(&copy, "SELECT oid FROM pg_database WHERE datname = 'other'").await;
    let map = fs::read(copy.plan.directory.join(format!("base/{other}/pg_filenode.map"))).unwrap();
    assert!(map.iter().all(|byte| *byte == 0), "the other database is restored too");
    remove(member);

    // The backup has another database of this name, and none of the next.
    run(&[&mistake, "CREATE DATABASE late TEMPLATE other STRATEGY file_copy"]).await;
    run(&["ALTER DATABASE late CONNECTION LIMIT 5", "DROP DATABASE late"]).await;
    for name in [NAME, "late"] {
        assert_eq!(in_database(&before_drop(member, name).await, name, ROWS).await, "1,7");
        remove(member);
    }

    // The earlier drops of this name must not stand in for one that is unreadable.
    run(&["CREATE DATABASE late", "SET wal_compression = pglz", checkpoint, "DROP DATABASE late"]).await;
    assert!(find_drop(member, "late").unwrap_err().message.contains("wal_compression"));
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_work_is_reported_and_blocks_neither_a_copy_nor_a_test() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    client.batch_execute("CREATE DATABASE broken").await.unwrap();
    repository.backup(member);
    client.batch_execute("UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'broken'").await.unwrap();
    client.batch_execute("CREATE TABLE t (n) AS VALUES (1), (1); CREATE UNLOGGED TABLE u ()").await.unwrap();
    client.batch_execute("CREATE UNIQUE INDEX CONCURRENTLY i ON t (n)").await.unwrap_err();
    client.batch_execute("BEGIN; TRUNCATE t; PREPARE TRANSACTION 'it''s open'").await.unwrap();
    let copy = ready_copy(member, &Request::to(Target::Time(now(&client).await))).await;
    for text in ["invalid databases: broken.", "unlogged tables: public.u.", "invalid indexes: public.i."] {
        assert!(copy.warnings.iter().any(|warning| warning.contains(text)), "{text}: {copy:#?}");
    }
    assert!(ask::<bool>(member, "release-locks", &[]).unwrap());
    assert_eq!(on_copy(&copy, ROWS).await, "1,1");
    remove(member);
    assert_eq!(test(member, &[]).unwrap().failure, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_are_refused_with_their_cause() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    assert_eq!(plan(member, Target::Latest).unwrap_err().cause, Cause::NoBackup);
    let backup = repository.backup(member);
    let hour = SignedDuration::from_hours(1);
    assert_eq!(plan(member, Target::Time(Timestamp::now() + hour)).unwrap_err().cause, Cause::Future);
    let early = plan(member, Target::Time(Timestamp::now() - hour)).unwrap_err();
    assert!(early.cause == Cause::BeforeWindow && early.nearest.is_some(), "{early}");

    configure(member, "min_free_bytes = 1000000000000000");
    assert_eq!(plan(member, Target::Latest).unwrap_err().cause, Cause::NoRoom);
    configure(member, "");
    ask::<CopyState>(member, "prepare", &Request::to(Target::Latest).arguments()).unwrap();
    configure(member, "min_free_bytes = 1000000000000000");
    assert!(start_worker(member).wait().unwrap().success());
    assert_eq!(await_copy(member, |_| true).await.failure.unwrap().cause, Cause::NoRoom);
    assert!(!member.dir.join("data.restore").exists());
    configure(member, "");

    let config = member.dir.join("pgbackrest.conf");
    let right = fs::read_to_string(&config).unwrap();
    fs::write(&config, right.replace("pass=right", "pass=wrong")).unwrap();
    assert_eq!(plan(member, Target::Latest).unwrap_err().cause, Cause::WrongPassphrase);
    fs::write(&config, right).unwrap();

    let unknown = repository::copy(member, &Request::to(Target::Name("never".into()))).await;
    assert_eq!(unknown.unwrap_err().cause, Cause::NotFound);

    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    value(&client, "pg_switch_wal()").await;
    client.batch_execute("INSERT INTO t VALUES (2)").await.unwrap();
    let lost = value(&client, "pg_walfile_name(pg_switch_wal())").await;
    client.batch_execute("INSERT INTO t VALUES (3)").await.unwrap();
    repository.segment(&value(&client, "pg_walfile_name(pg_switch_wal())").await).await;
    fs::remove_file(repository.segment(&lost).await).unwrap();
    let gap = plan(member, Target::Latest).unwrap_err();
    assert!(gap.cause == Cause::Gap && gap.message.contains(&lost), "{gap}");
    let nearest = Request::to(gap.nearest.unwrap());
    assert_eq!(on_copy(&ready_copy(member, &nearest).await, ROWS).await, "1");
    remove(member);

    damage(&backup);
    assert_eq!(repository::copy(member, &nearest).await.unwrap_err().cause, Cause::DamagedBackup);
    assert!(!member.dir.join("data.restore").exists());
    assert_eq!(value(&client, ROWS).await, "1,2,3");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_point_is_found_although_the_oldest_backup_is_damaged() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    damage(&repository.backup(member));
    repository.backup(member);
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    value(&client, "pg_create_restore_point('release')").await;
    client.batch_execute("INSERT INTO t VALUES (2)").await.unwrap();
    repository.backup(member);
    let copy = ready_copy(member, &Request::to(Target::Name("release".into()))).await;
    assert_eq!(on_copy(&copy, ROWS).await, "1");
    assert!(copy.warnings.iter().any(|warning| warning.contains("several restore points")), "{copy:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_has_missed_a_failover_restores_the_latest_rows() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, standbys) = repository::cluster(&["one", "two"]).await;
    let client = archive_a_row_after_failover(&mut world, &repository, &primary, &standbys[0]).await;
    client.batch_execute("INSERT INTO t VALUES (2)").await.unwrap();
    let copy = ready_copy(world.member(&primary), &Request::to(Target::Latest)).await;
    assert_eq!(on_copy(&copy, ROWS).await, "1,2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_test_passes_only_if_the_backup_restores() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, standbys) = repository::cluster(&["one", "two"]).await;
    let client = world.member(&primary).connect().await.unwrap();
    repository.backup(world.member(&primary));
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    let scheduled = ["--scheduled".to_owned()];
    assert_eq!(test(world.member(&primary), &scheduled), None, "it is the standby's turn");
    let standby = world.member(&standbys[0]);
    configure(standby, "test_query = 'SELECT count(*) = 1 FROM t'");
    let passed = test(standby, &scheduled).unwrap();
    assert_eq!(passed.failure, None);
    assert_eq!(ask(standby, "last-test", &[]), Ok(Some(passed)));
    assert!(!standby.dir.join("data/pg_wal/00000002.history").exists());

    client.batch_execute("INSERT INTO t VALUES (2)").await.unwrap();
    let lost = value(&client, "pg_walfile_name(pg_switch_wal())").await;
    let failure = |member: &MemberProcess| test(member, &[]).unwrap().failure.unwrap();
    assert_eq!(failure(standby), "the test query returned false or null");
    fs::remove_file(repository.segment(&lost).await).unwrap();
    assert!(failure(standby).contains(&lost));

    damage(&repository.backup(world.member(&primary)));
    assert!(failure(world.member(&standbys[0])).contains("is damaged"));

    // A scheduled test moves to a member with room, and fails only if none has any.
    repository.backup(world.member(&primary));
    let full = "min_free_bytes = 1_000_000_000_000_000";
    configure(world.member(&standbys[0]), full);
    assert_eq!(test(world.member(&standbys[0]), &scheduled), None);
    assert_eq!(test(world.member(&primary), &scheduled).unwrap().failure, None);
    configure(world.member(&primary), full);
    assert!(test(world.member(&primary), &scheduled).unwrap().failure.unwrap().contains("too little room"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_keeps_the_wal_that_the_archive_lacks() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    repository.backup(member);
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    repository.segment(&value(&client, "pg_walfile_name(pg_switch_wal())").await).await;
    client.batch_execute("INSERT INTO t VALUES (2)").await.unwrap();
    let current = value(&client, "pg_walfile_name(pg_current_wal_lsn())").await;
    let request = Request { in_place: true, ..Request::to(Target::Latest) };
    assert_eq!(ask::<CopyState>(member, "prepare", &request.arguments()).unwrap_err().cause, Cause::Busy);
    let postmaster = member.postmaster();
    member.power_off();
    while MemberProcess::is_running(postmaster) {
        tokio::task::yield_now().await;
    }
    let copy = ready_copy(member, &request).await;
    assert_eq!(on_copy(&copy, ROWS).await, "1");
    assert!(!member.dir.join("data").exists() && member.dir.join("data.unarchived").join(current).exists());
    assert!(copy.warnings.iter().any(|warning| warning.contains("data.unarchived")), "{copy:#?}");

    remove(member);
    let copy = ready_copy(member, &Request { target: Target::Time(Timestamp::now()), ..request }).await;
    assert!(copy.warnings.iter().any(|warning| warning.contains("has no commit after")), "{copy:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_keeps_no_page_of_an_aborted_one() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let member = world.member(&primary);
    let client = member.connect().await.unwrap();
    // Too large for a bundle.
    let create = "CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 100000) AS n";
    client.batch_execute(create).await.unwrap();
    repository.aborted_backup(member);
    let file = member.dir.join("data").join(value(&client, "pg_relation_filepath('t')").await);
    let file = fs::File::options().write(true).open(file).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    client.batch_execute("DELETE FROM t WHERE n > 1").await.unwrap();
    client.batch_execute("CHECKPOINT").await.unwrap();
    // A restore also leaves other pages under the same size and time.
    file.set_modified(modified).unwrap();
    repository.scheduled_backup(member);
    let copy = ready_copy(member, &Request::to(Target::Latest)).await;
    assert_eq!(on_copy(&copy, "SELECT count(*) FROM t").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_is_restored_from_the_repository() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, _) = repository::cluster(&["one"]).await;
    let client = world.member(&primary).connect().await.unwrap();
    repository.backup(world.member(&primary));
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").await.unwrap();
    repository.segment(&value(&client, "pg_walfile_name(pg_switch_wal())").await).await;
    world.member(&primary).stop();
    repository.add_member(&mut world, "new");
    world.member("new").edit(|text| text.replace("cluster = \"test\"", "cluster = \"other\""));
    world.member("new").start();
    world.await_primary(&[], 3 * SOON).await;
    assert_eq!(value(&world.member("new").connect().await.unwrap(), ROWS).await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_follows_the_last_timeline_although_its_history_file_cannot_be_fetched() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, standbys) = repository::cluster(&["one", "two"]).await;
    archive_a_row_after_failover(&mut world, &repository, &primary, &standbys[0]).await;
    world.member(&standbys[0]).stop();
    repository.add_member(&mut world, "new");
    let member = world.member("new");
    member.edit(|text| text.replace("cluster = \"test\"", "cluster = \"other\""));
    member.wrap("pgbackrest", "case \"$*\" in *archive-get*.history*) exit 42 ;; esac");
    member.start();
    world.await_primary(&[], 3 * SOON).await;
    assert_eq!(value(&world.member("new").connect().await.unwrap(), ROWS).await, "1");
}
