//! Runs the writer and the table's statements against a real PostgreSQL, through an SSH server on the loopback interface.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::{Command, Stdio};
use std::time::Duration;

use pgha_core::postgres::version::PgVersion;
use tempfile::TempDir;

use super::ledger::Ledger;
use super::table::{self, Existing};
use super::writer::{Writer, generate_password};
use crate::host::test_server;

/// A server that requires TLS and SCRAM over TCP, as an installed cluster does.
struct Postgres {
    directory: TempDir,
    port: u16,
}

impl Postgres {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o777)).unwrap();
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let server = Self { directory, port };
        let certified = rcgen::generate_simple_self_signed(["db1".to_owned()]).unwrap();
        server.sh("initdb --no-sync -U postgres -D data", "");
        server.sh("umask 077; cat >data/tls.pem", &(certified.cert.pem() + &certified.signing_key.serialize_pem()));
        server.sh("cat >data/pg_hba.conf", "local all postgres trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n");
        let settings = format!(
            "port = {port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '{}'\nfsync = off\n\
             ssl = on\nssl_cert_file = 'tls.pem'\nssl_key_file = 'tls.pem'\n",
            server.directory.path().display()
        );
        server.sh("cat >>data/postgresql.conf; pg_ctl -D data -l log -w start", &settings);
        server
    }

    /// PostgreSQL refuses to run as root.
    fn shell(&self, script: &str) -> Command {
        let is_root = self.directory.path().metadata().unwrap().uid() == 0;
        let mut command = Command::new(if is_root { "runuser" } else { "env" });
        let installed = PgVersion::ALL.iter().map(|version| version.bin_dir()).find(|it| it.join("initdb").exists());
        let script = format!("PATH={}:$PATH; {script}", installed.expect("PostgreSQL is not installed").display());
        command.args(if is_root { &["-u", "postgres", "--"][..] } else { &[] }).args(["sh", "-ec", &script]);
        command.current_dir(&self.directory).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn sh(&self, script: &str, input: &str) -> String {
        let mut child = self.shell(script).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn sql(&self, sql: &str) -> String {
        self.sh(&format!("psql -XqAt -v ON_ERROR_STOP=1 -h \"$PWD\" -p {} -U postgres", self.port), sql)
    }

    fn existing(&self) -> Existing {
        table::parse_existing(&self.sql(&table::existing_sql()))
    }

    fn lost(&self, ledger: &Ledger) -> usize {
        ledger.lost(ledger.rows(), &table::parse_stored(&self.sql(&table::stored_sql())).unwrap())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _stopped = self.shell("pg_ctl -D data -m immediate stop").output();
    }
}

async fn until(writer: &Writer<'_>, condition: impl Fn(&Ledger) -> bool) {
    let deadline = writer.now() + Duration::from_secs(60);
    while !condition(&writer.ledger()) {
        assert!(writer.now() < deadline, "{}", writer.ledger().last_error());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn only_a_publication_of_all_tables_would_include_the_table() {
    let server = Postgres::start();
    server.sql("CREATE TABLE orders (); CREATE PUBLICATION named FOR TABLE orders");
    assert_eq!(server.sql(table::PUBLICATIONS_SQL).trim(), "");
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES");
    assert_eq!(server.sql(table::PUBLICATIONS_SQL).trim(), "everything");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_writer_replaces_a_hung_connection_and_a_missing_row_is_noticed() {
    let (server, session, password) = (Postgres::start(), test_server::connect().await, generate_password());
    server.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC; CREATE SCHEMA pgha_drill");
    assert_eq!(server.existing(), Existing::Foreign);
    server.sql("DROP SCHEMA pgha_drill");
    assert_eq!(server.existing(), Existing::Nothing);
    server.sql(&table::create_sql(&password));
    assert_eq!(server.existing(), Existing::Leftovers);
    assert_eq!(table::parse_stored(&server.sql(&table::stored_sql())), Some(Vec::new()));

    let writer = Writer::new(&session, server.port, password);
    let hang = async {
        until(&writer, |ledger| ledger.rows() >= 3).await;
        let backend = server.sql("SELECT pid FROM pg_stat_activity WHERE usename = 'pgha_drill'");
        server.sh(&format!("kill -STOP {backend}"), "");
        let stopped = writer.now();
        until(&writer, |ledger| ledger.last().is_some_and(|row| row.connected > stopped)).await;
        server.sh(&format!("kill -CONT {backend}"), "");
    };
    tokio::select! {
        never = writer.write() => match never {},
        () = hang => {}
    }
    let (ledger, window) = (writer.ledger(), Duration::ZERO..writer.now());
    let gap = ledger.longest_gap(&window);
    assert!(gap.end.saturating_sub(gap.start) >= Duration::from_secs(3), "{gap:?}");
    assert!(ledger.errors(&window) > 0);
    assert_eq!(server.lost(&ledger), 0);
    server.sql("DELETE FROM pgha_drill.writes WHERE id = (SELECT min(id) FROM pgha_drill.writes)");
    assert_eq!(server.lost(&ledger), 1);

    for _twice in 0..2 {
        server.sql(&table::remove_sql());
        assert_eq!(server.existing(), Existing::Nothing);
    }
}
