//! Background workers of a server that is closed to clients, with real `pg_cron` and without an agent.

use std::fs::{self, File};
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_host::postmaster::Postmaster;
use pgha_preload::LIBRARY;
use pgha_preload::environment::{CLOSED, IS_COPY, LEASE_FILE};
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls};

use crate::SOON;
use crate::place::{Place, as_postgres, give_to_postgres};
use crate::server::postgres_bin;
use crate::world::is_possible;

const HBA: &str = "local all all trust\n";
/// The job runs whenever the scheduler starts.
const SCHEMA: &str = "CREATE EXTENSION pg_cron; CREATE EXTENSION pg_prewarm; CREATE TABLE runs (n int);
    SELECT cron.schedule('@reboot', 'INSERT INTO runs VALUES (1)')";
const RUNS: &str = "SELECT count(*) FROM runs";

struct Server {
    dir: TempDir,
    postmaster: Option<Child>,
    _place: Arc<Place>,
}

impl Server {
    /// A stopped one, whose job has not run.
    async fn new(setting: &str) -> Self {
        let place = Place::shared();
        let mut it = Self { dir: place.directory(), postmaster: None, _place: place };
        let dir = it.dir.path();
        give_to_postgres(dir);
        let mut initdb = as_postgres(&postgres_bin().join("initdb"));
        let output = initdb.args(["--no-sync", "--auth=trust"]).arg(dir.join("data")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let settings = format!(
            "listen_addresses = ''\nunix_socket_directories = '{0}'\nfsync = off\nwal_level = logical\nshared_buffers = 16MB\n\
             log_min_messages = debug1\nshared_preload_libraries = pg_cron\ncron.host = '{0}'\n{setting}\n",
            dir.display()
        );
        fs::write(dir.join("data/postgresql.conf"), settings).unwrap();
        fs::write(dir.join("libpgha.so"), LIBRARY).unwrap();
        fs::write(dir.join("lease.json"), format!(r#"{{"fence_at":{}}}"#, u64::MAX)).unwrap();
        it.start(&[IS_COPY]).await.batch_execute(SCHEMA).await.unwrap();
        it.stop().await;
        it
    }

    async fn start(&mut self, variables: &[&str]) -> Client {
        let dir = self.dir.path();
        let mut postgres = as_postgres(&postgres_bin().join("postgres"));
        postgres.env("LD_PRELOAD", dir.join("libpgha.so")).env(LEASE_FILE, dir.join("lease.json"));
        postgres.envs(variables.iter().map(|name| (name, "1")));
        postgres.arg("-D").arg(dir.join("data")).stderr(File::create(dir.join("log")).unwrap());
        self.postmaster = Some(postgres.spawn().unwrap());
        let mut config = tokio_postgres::Config::new();
        config.host_path(dir).user("postgres");
        let (client, connection) = wait_for!(config.connect(NoTls).await.ok(), SOON, "{}", self.log());
        tokio::spawn(connection);
        client
    }

    fn postmaster(&self) -> Postmaster {
        Postmaster::find(&self.dir.path().join("data")).unwrap()
    }

    async fn stop(&mut self) {
        self.postmaster().stop_fast().unwrap();
        let status = wait_for!(self.postmaster.as_mut().unwrap().try_wait().unwrap(), SOON, "{}", self.log());
        self.postmaster = None;
        assert!(status.success(), "{}", self.log());
    }

    fn write_hba(&self, last_line: &str) {
        fs::write(self.dir.path().join("data/pg_hba.conf"), [HBA, last_line].concat()).unwrap();
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    /// Neither `pg_cron` nor `pg_prewarm` would end before the shutdown.
    async fn await_exit_of(&self, worker: &str) {
        let is_exit = |line: &str| line.contains(worker) && line.ends_with("exited with exit code 0");
        wait_while!(!self.log().lines().any(is_exit), SOON, "{}", self.log());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut child) = self.postmaster.take() {
            let _ = kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGQUIT);
            let _ = child.wait();
        }
    }
}

async fn number(client: &Client, sql: &str) -> i64 {
    client.query_one(sql, &[]).await.unwrap().get(0)
}

async fn assert_runs_parallel_workers(client: &Client) {
    client.batch_execute("SET force_parallel_mode = on").await.unwrap();
    let plan = client.query("EXPLAIN ANALYZE SELECT 1", &[]).await.unwrap();
    assert!(plan.iter().any(|row| row.get::<_, &str>(0).contains("Workers Launched: 1")));
}

async fn assert_job_waits(setting: &str) {
    let mut server = Server::new(setting).await;
    server.write_hba(CLOSED);
    assert_runs_parallel_workers(&server.start(&[]).await).await;
    server.stop().await;

    let client = server.start(&[]).await;
    server.postmaster().reload().unwrap();
    // A scheduler that had started would have connected by now.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let launchers = "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'cron|logical'";
    assert_eq!((number(&client, launchers).await, number(&client, RUNS).await), (0, 0), "{}", server.log());
    client.batch_execute("SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')").await.unwrap();

    server.write_hba("");
    server.postmaster().reload().unwrap();
    wait_while!(number(&client, RUNS).await == 0, SOON, "{}", server.log());
    let decoded = "SELECT count(*) FROM pg_logical_slot_peek_changes('cdc', NULL, NULL) WHERE data ~ 'runs: INSERT'";
    assert_eq!(number(&client, decoded).await, 1);
    server.stop().await;
}

#[tokio::test]
async fn a_job_waits_until_clients_are_admitted_and_reaches_the_new_slot() {
    if is_possible() {
        tokio::join!(
            assert_job_waits("cron.use_background_workers = on"),
            assert_job_waits("cron.use_background_workers = off")
        );
    }
}

#[tokio::test]
async fn no_worker_starts_on_a_copy_or_during_a_smart_shutdown() {
    // It fails if the worker has exited before the session sees its start.
    const START: &str = "SELECT autoprewarm_start_worker()";
    if !is_possible() {
        return;
    }
    let mut server = Server::new("").await;
    let client = server.start(&[IS_COPY]).await;
    let _ = client.batch_execute(START).await;
    server.await_exit_of("pg_cron launcher").await;
    server.await_exit_of("autoprewarm leader").await;
    assert_eq!(number(&client, RUNS).await, 0);
    assert_runs_parallel_workers(&client).await;
    server.stop().await;

    let client = server.start(&[]).await;
    server.postmaster().stop_smart().unwrap();
    wait_while!(!server.log().contains("received smart shutdown request"), SOON, "{}", server.log());
    let _ = client.batch_execute(START).await;
    server.await_exit_of("autoprewarm leader").await;
    server.stop().await;
}
