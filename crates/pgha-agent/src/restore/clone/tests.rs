//! Detaches a real server, whose database `postgres` stands in for production.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::unistd::{User, geteuid};
use pgha_core::config::Config;
use pgha_core::restore::{CloneRequest, Target};

use super::detach::{self, as_system};
use crate::restore::layout;

struct Server(Config);

impl Server {
    fn pg_ctl(&self, arguments: &[&str]) -> bool {
        let mut command = Command::new(self.0.postgres.bin_dir.join("pg_ctl"));
        if geteuid().is_root() {
            let user = User::from_name("postgres").unwrap().unwrap();
            command.uid(user.uid.as_raw()).gid(user.gid.as_raw());
        }
        command.arg("-D").arg(layout::data(&self.0)).args(arguments).current_dir(layout::root(&self.0));
        command.stdout(Stdio::null()).status().expect("this test needs the package postgresql-15").success()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.pg_ctl(&["stop", "--mode=immediate"]);
    }
}

#[tokio::test]
async fn no_database_of_a_clone_can_write_to_production() {
    let dir = tempfile::tempdir().unwrap();
    let text = format!(
        "cluster = 'main'\nname = 'db1'\n[zookeeper]\nhosts = ['a:1']\n[rest]\nadvertise = 'a:1'\n\
         [postgres]\nadvertise = 'a:5432'\ndata_dir = '{}/data'\n",
        dir.path().display()
    );
    let server = Server(Config::parse(&text).unwrap());
    let (config, root) = (&server.0, layout::root(&server.0));
    fs::create_dir(&root).unwrap();
    for path in [dir.path(), &root] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
    }
    assert!(server.pg_ctl(&["init", "-o", "--no-sync --auth=trust --locale=C -U postgres"]));
    let options = format!("-F -k {} -p {} -c listen_addresses=", root.display(), config.postgres.port);
    assert!(server.pg_ctl(&["start", "-l", "log", "-o", &options]));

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
    let request = CloneRequest {
        config: "unused".into(),
        stanza: "main".to_owned(),
        target: Target::Latest,
        verifiers: BTreeMap::new(),
        sql: BTreeMap::from([("open".to_owned(), script.to_owned())]),
    };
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
}
