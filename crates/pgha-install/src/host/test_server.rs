//! An SSH server for unit tests. It listens on the loopback interface, runs commands locally, and does not forward ports.

use std::collections::HashMap;
use std::process::Stdio;
use std::sync::Arc;

use russh::keys::PrivateKey;
use russh::keys::ssh_key::LineEnding;
use russh::keys::ssh_key::private::Ed25519Keypair;
use russh::server::{self, Auth, ChannelOpenHandle, Msg};
use russh::{Channel, ChannelId};
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::ssh::{Keyring, Login, Session, Target, Trust};

/// Starts a server that accepts one connection, and logs in to it.
pub(crate) async fn connect() -> Session {
    let key = PrivateKey::from(Ed25519Keypair::from_seed(&rand::random()));
    let directory = tempfile::tempdir().unwrap();
    let key_file = directory.path().join("key");
    std::fs::write(&key_file, key.to_openssh(LineEnding::LF).unwrap().as_bytes()).unwrap();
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
    command.args(["-c", &line]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let (mut stdin, mut stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let (mut input, output) = channel.split();
    tokio::spawn(async move { tokio::io::copy(&mut input.make_reader(), &mut stdin).await });
    // The client may have closed the channel.
    let _closed = tokio::io::copy(&mut stdout, &mut Box::pin(output.make_writer())).await;
    let status = child.wait().await.unwrap().code().map_or(255, i32::unsigned_abs);
    let _closed = (output.exit_status(status).await, output.close().await);
}
