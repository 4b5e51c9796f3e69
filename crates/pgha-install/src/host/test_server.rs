//! Servers for unit tests: SSH and PostgreSQL.
//!
//! The SSH server listens on the loopback interface, runs commands locally, and does not forward ports.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;

use pgha_core::postgres::version::PgVersion;
use pgha_ssh::{Keyring, Login, Session, Target, Trust, quote};
use russh::keys::PrivateKey;
use russh::keys::ssh_key::LineEnding;
use russh::keys::ssh_key::private::Ed25519Keypair;
use russh::server::{self, Auth, ChannelOpenHandle, Msg};
use russh::{Channel, ChannelId};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::host::sql::Psql;

/// Starts a server that accepts one connection, and logs in to it.
pub(crate) async fn connect() -> Session {
    let key = PrivateKey::from(Ed25519Keypair::from_seed(&rand::random()));
    let directory = tempfile::tempdir().unwrap();
    let key_file = directory.path().join("key");
    fs::write(&key_file, key.to_openssh(LineEnding::LF).unwrap().as_bytes()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let login = Login { user: "test".to_owned(), port, key: Some(key_file), ..Login::default() };
    let target = Target::new("a".try_into().unwrap(), "127.0.0.1".to_owned(), login);
    tokio::spawn(async move {
        let handler = Handler { key: key.clone(), channels: HashMap::new() };
        let config = Arc::new(server::Config { keys: vec![key], ..server::Config::default() });
        server::run_stream(config, listener.accept().await.unwrap().0, handler).await.unwrap().await
    });
    let trust = Trust { file: directory.path().join("known_hosts"), accept_unknown: true };
    Session::connect(target, &trust, &Keyring::new(None, |_| None)).await.unwrap()
}

struct Handler {
    key: PrivateKey,
    channels: HashMap<ChannelId, Channel<Msg>>,
}

impl server::Handler for Handler {
    type Error = russh::Error;

    async fn auth_publickey(&mut self, _: &str, key: server::VerifiedPublicKey<'_>) -> Result<Auth, Self::Error> {
        Ok(if key.public_key.key_data() == self.key.public_key().key_data() { Auth::Accept } else { Auth::reject() })
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut server::Session,
    ) -> Result<(), Self::Error> {
        self.channels.insert(channel.id(), channel);
        reply.accept().await;
        Ok(())
    }

    async fn exec_request(&mut self, id: ChannelId, line: &[u8], _: &mut server::Session) -> Result<(), Self::Error> {
        // Like a login shell whose start-up files print something.
        let line = format!("echo Welcome; {}", String::from_utf8_lossy(line));
        tokio::spawn(execute(line, self.channels.remove(&id).unwrap()));
        Ok(())
    }
}

async fn execute(line: String, channel: Channel<Msg>) {
    let mut command = Command::new("sh");
    command.args(["-c", &line]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let (mut stdin, mut stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut stderr = child.stderr.take().unwrap();
    let (mut input, output) = channel.split();
    tokio::spawn(async move { tokio::io::copy(&mut input.make_reader(), &mut stdin).await });
    // The client may have closed the channel.
    let (mut rows, mut errors) = (Box::pin(output.make_writer()), Box::pin(output.make_writer_ext(Some(1))));
    let _closed = tokio::join!(tokio::io::copy(&mut stdout, &mut rows), tokio::io::copy(&mut stderr, &mut errors));
    let status = child.wait().await.unwrap().code().map_or(255, i32::unsigned_abs);
    let _closed = (output.exit_status(status).await, output.close().await);
}

/// A PostgreSQL server that has only a Unix socket, in its own directory. `PGHA_POSTGRES_BIN` selects its programs.
pub(crate) struct Postgres {
    pub(crate) directory: TempDir,
    run_as: &'static str,
    bin_dir: String,
    pub(crate) port: u16,
    reaper: Option<Child>,
}

impl Postgres {
    /// A server with the roles `app` and `other`.
    pub(crate) fn start() -> Self {
        let server = Self::configured(5432, "");
        server.sql("postgres", "CREATE ROLE app; CREATE ROLE other;");
        server
    }

    /// `prepare` is a script that runs between `initdb` and the start.
    pub(crate) fn configured(port: u16, prepare: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o777)).unwrap();
        let run_as = if directory.path().metadata().unwrap().uid() == 0 { "runuser -u postgres --" } else { "" };
        let installed =
            PgVersion::ALL.iter().map(|version| version.default_bin_dir()).find(|it| it.join("initdb").exists());
        let bin_dir = std::env::var_os("PGHA_POSTGRES_BIN").map(PathBuf::from).or(installed);
        let bin_dir = bin_dir.expect("PostgreSQL is not installed").display().to_string();
        let mut server = Self { directory, run_as, bin_dir, port, reaper: None };
        server.reaper = Some(server.start_reaper());
        server.sh("initdb --no-sync -U postgres -E UTF8 --locale=C.UTF-8 -D data");
        server.sh(&format!("echo \"listen_addresses = ''\" >>data/postgresql.conf\n{prepare}"));
        server.sh(r#"pg_ctl -D data -l log -w start -o "-F -k $PWD -c max_prepared_transactions=1""#);
        server
    }

    /// Stops the server and removes its directory when its standard input is closed, which the kernel does if the test is killed.
    fn start_reaper(&self) -> Child {
        let stop = self.shell("pg_ctl -D data -m immediate stop");
        let mut reaper = std::process::Command::new("sh");
        reaper.args(["-c", r#"read -r _; "$@"; rm -rf "$0""#]).arg(self.directory.path());
        reaper.arg(stop.get_program()).args(stop.get_args()).current_dir(&self.directory);
        // Its own process group keeps it from receiving the signal that kills the tests.
        reaper.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    }

    pub(crate) fn shell(&self, script: &str) -> std::process::Command {
        let script = format!(
            "export PATH={}:\"$PATH\" PGHOST=\"$PWD\" PGPORT={} PGUSER=postgres PGCLIENTENCODING=UTF8 \
             PGOPTIONS='-c statement_timeout=0 -c role=none'; {script}",
            self.bin_dir, self.port
        );
        let mut command = std::process::Command::new("env");
        command.args(self.run_as.split_whitespace()).args(["sh", "-ec", &script]).current_dir(&self.directory);
        command
    }

    pub(crate) fn sh(&self, script: &str) -> String {
        let output = self.shell(script).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    pub(crate) fn sql(&self, database: &str, sql: &str) -> String {
        self.sh(&format!("printf %s {} | psql -XqAt -v ON_ERROR_STOP=1 {database}", quote(sql)))
    }

    /// Restarts the server from a private installation that has this extension. PostgreSQL finds its files relative to its binary.
    pub(crate) fn install_extension(&self, name: &str, script: &str) {
        self.sh(&format!(
            r#"path() {{ psql -XAtc "SELECT setting FROM pg_config WHERE name = '$1'"; }}
            bin=$(path BINDIR) lib=$(path PKGLIBDIR) share=$(path SHAREDIR)
            mkdir -p "own$bin" "own$lib" "own$share"
            cp "$bin/postgres" "own$bin"; cp -rsn "$lib/." "own$lib"; cp -rsn "$share/." "own$share"
            echo "default_version = '1'" >"own$share/extension/{name}.control"
            printf %s {} >"own$share/extension/{name}--1.sql"
            pg_ctl -D data -l log -w -p "$PWD/own$bin/postgres" restart"#,
            quote(script)
        ));
    }

    pub(crate) fn psql(&self) -> Psql {
        let psql = Psql::at(self.directory.path(), self.port).programs(&self.bin_dir);
        if self.run_as.is_empty() { psql.without_changing_user() } else { psql }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _stopped = self.reaper.as_mut().map(Child::wait);
    }
}
