//! Detaches and isolates a real server, whose database `postgres` stands in for production.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use pgha_core::config::{Archive, Config};
use pgha_core::restore::{CloneRequest, Target};
use pgha_postgres::process::library;
use pgha_preload::environment::ISOLATION_FILE_NAME;
use tempfile::TempDir;

use super::detach::{self, as_system};
use crate::restore::{layout, server};

struct Server {
    config: Config,
    postmaster: Child,
    dir: TempDir,
}

impl Server {
    async fn start(has_library: bool) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "cluster = 'main'\nname = 'db1'\n[zookeeper]\nhosts = ['a:1']\n[rest]\nadvertise = 'a:1'\n\
             [postgres]\nadvertise = 'a:5432'\ndata_dir = '{}/data'\n",
            dir.path().display()
        );
        let mut config = Config::parse(&text).unwrap();
        if let Some(programs) = std::env::var_os("PGHA_POSTGRES_BIN") {
            config.postgres.bin_dir = programs.into();
        }
        config.state_dir = dir.path().to_owned();
        config.archive = Some(Archive::Pgbackrest { stanza: "main".to_owned(), config: dir.path().join("clone.conf") });
        let (root, environment) = (layout::root(&config), library::for_copy(&config));
        fs::create_dir(&root).unwrap();
        for path in [dir.path(), &root, &library::file(&config)] {
            fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
        }
        let program = |name: &str, environment: &[std::ffi::OsString]| {
            // The kernel stops it if the test is killed.
            let mut command = Command::new("setpriv");
            if geteuid().is_root() {
                command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]);
            }
            command.args(["--pdeathsig=QUIT", "env"]).args(environment).arg(config.postgres.bin_dir.join(name));
            command.arg("-D").arg(layout::data(&config)).current_dir(&root).stdout(Stdio::null());
            command
        };
        let created =
            program("initdb", &[]).args(["--no-sync", "--auth=trust", "--locale=C", "-U", "postgres"]).status();
        assert!(created.unwrap().success(), "this test needs the package postgresql-15");
        let environment = environment.map(|(name, value)| format!("{name}={}", value.display()).into());
        let mut postgres = program("postgres", if has_library { &environment } else { &[] });
        postgres.args(["-F", "--listen_addresses=", "-p", &config.postgres.port.to_string(), "-k"]).arg(&root);
        let postmaster = postgres.stderr(File::create(root.join("postgres.log")).unwrap()).spawn().unwrap();
        let (started, begun) = (Self { config, postmaster, dir }, Instant::now());
        while !server::is_open(&started.config) {
            assert!(begun.elapsed() < Duration::from_secs(60), "{}", server::why_stopped(&started.config));
            tokio::time::sleep(server::POLL).await;
        }
        started
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = kill(Pid::from_raw(self.postmaster.id().cast_signed()), Signal::SIGQUIT);
        let _ = self.postmaster.wait();
    }
}

#[tokio::test]
async fn no_session_of_a_clone_and_none_of_its_programs_can_use_the_network() {
    let (server, production) = (Server::start(true).await, TcpListener::bind("127.0.0.1:0").unwrap());
    production.set_nonblocking(true).unwrap();
    let port = production.local_addr().unwrap().port();
    let sql = async |sql: &str| as_system(&server.config, "postgres", sql).await.map_err(|error| format!("{error:#}"));
    let program = format!("COPY (SELECT WHERE false) TO PROGRAM 'bash -c \": </dev/tcp/127.0.0.1/{port}\"'");
    sql(&format!("CREATE EXTENSION dblink SCHEMA public; {program}")).await.unwrap();
    production.accept().unwrap();

    File::create(server.dir.path().join(ISOLATION_FILE_NAME)).unwrap();
    sql(&program).await.unwrap_err();
    // Both lead to the listener. Since 16, libpq omits why it has no socket.
    for host in ["127.0.0.1", "::ffff:127.0.0.1"] {
        let error = sql(&format!("SELECT public.dblink_connect('host={host} port={port} connect_timeout=2')")).await;
        assert!(error.as_ref().is_err_and(|it| it.contains("could not establish connection")), "{error:?}");
    }
    production.accept().unwrap_err();
    sql("COPY (SELECT WHERE false) TO PROGRAM 'true'").await.unwrap();
}

fn request(sql: BTreeMap<String, String>) -> CloneRequest {
    let (config, stanza) = ("unused".into(), "main".to_owned());
    CloneRequest { config, stanza, target: Target::Latest, verifiers: BTreeMap::new(), sql }
}

#[tokio::test]
async fn a_clone_that_must_be_isolated_runs_no_script_without_the_library() {
    for has_library in [false, true] {
        let server = Server::start(has_library).await;
        File::create(server.dir.path().join(ISOLATION_FILE_NAME)).unwrap();
        let script = BTreeMap::from([("postgres".to_owned(), "CREATE TABLE public.ran ()".to_owned())]);
        let result = detach::run(&server.config, &request(script)).await;
        assert_eq!(result.is_ok(), has_library, "{result:?}");
        assert_eq!(as_system(&server.config, "postgres", "TABLE public.ran").await.is_ok(), has_library);
    }
}

#[tokio::test]
async fn no_database_of_a_clone_can_write_to_production() {
    let server = Server::start(true).await;
    let config = &server.config;
    let sql = async |database: &str, sql: &str| as_system(config, database, &format!("RESET search_path; {sql}")).await;
    let writes = ["INSERT INTO orders VALUES (1)", "TABLE linked", "TABLE named"];
    sql("postgres", "CREATE TABLE orders (id int); CREATE DATABASE open; CREATE DATABASE closed").await.unwrap();
    for database in ["open", "closed"] {
        sql(database, include_str!("source.sql")).await.unwrap();
        sql(database, &writes.join(";")).await.unwrap();
    }
    sql("postgres", "ALTER DATABASE closed ALLOW_CONNECTIONS false").await.unwrap();

    // A script can give a server its new options with `SET`.
    let script = "ALTER SERVER billing OPTIONS (SET host '/staging');
                  ALTER USER MAPPING FOR PUBLIC SERVER billing OPTIONS (SET password 'staging')";
    let request = request(BTreeMap::from([("open".to_owned(), script.to_owned())]));
    let notes = detach::run(config, &request).await.unwrap();
    assert!(notes.contains("foreign server billing in closed") && notes.contains("dblink in open"), "{notes}");
    assert!(sql("closed", "SELECT").await.is_err(), "it now accepts connections");
    sql("postgres", "ALTER DATABASE closed ALLOW_CONNECTIONS true").await.unwrap();
    for database in ["open", "closed"] {
        for write in writes {
            assert!(sql(database, write).await.is_err(), "{database}: {write}");
        }
        let options = "SELECT srvoptions FROM pg_foreign_server UNION SELECT umoptions FROM pg_user_mapping
                       UNION SELECT ftoptions FROM pg_foreign_table";
        let options = sql(database, options).await.unwrap();
        assert!(options.contains("fetch_size=9") && !options.contains("hunter2"), "{options}");
    }
    assert_eq!(sql("postgres", "SELECT count(*) FROM orders").await.unwrap().trim(), "6");
    let workers = sql("postgres", "SELECT backend_type FROM pg_stat_activity WHERE backend_type ~ '^logical'").await;
    assert_eq!(workers.unwrap(), "");
}
