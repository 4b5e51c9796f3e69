//! Connections to hosts: straight, through others, or through a command.

use std::process::Stdio;
use std::time::Duration;

use russh::client::Handle;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::connection::{Keys, Stream, Trust, speak};
use super::error::SshError;
use super::keyring::Keyring;
use crate::inventory::model::{Host, Login, Way};

/// How long a host may take to answer.
const CONNECT: Duration = Duration::from_secs(15);

/// A connection, and what it stands on.
pub(super) struct Connection {
    pub(super) handle: Handle<Keys>,
    _support: Support,
}

/// Connects to a host and logs in.
pub(super) async fn connect(host: &Host, trust: &Trust, keyring: &Keyring) -> Result<Connection, SshError> {
    let (stream, support) = open(host, trust, keyring).await?;
    let handle = speak(stream, &host.address, Some(host.name.as_str()), &host.ssh, trust, keyring).await?;
    Ok(Connection { handle, _support: support })
}

/// What has to stay for as long as a connection does.
#[derive(Default)]
struct Support {
    _hops: Vec<Handle<Keys>>,
    _command: Option<Child>,
}

async fn open(host: &Host, trust: &Trust, keyring: &Keyring) -> Result<(Box<dyn Stream>, Support), SshError> {
    match &host.ssh.way {
        Way::Straight => Ok((straight(&host.address, host.ssh.port).await?, Support::default())),
        Way::Through(hops) => {
            let mut open: Vec<Handle<Keys>> = Vec::new();
            for hop in hops {
                let stream = next(open.last(), &hop.address, hop.login.port).await?;
                open.push(speak(stream, &hop.address, None, &hop.login, trust, keyring).await?);
            }
            let stream = next(open.last(), &host.address, host.ssh.port).await?;
            Ok((stream, Support { _hops: open, _command: None }))
        }
        Way::Command(command) => {
            let (stream, child) = run(command, &host.address, &host.ssh)?;
            Ok((stream, Support { _hops: Vec::new(), _command: Some(child) }))
        }
    }
}

fn unreachable(address: &str, port: u16, why: impl Into<String>) -> SshError {
    SshError::Unreachable { address: address.to_owned(), port, why: why.into() }
}

async fn straight(address: &str, port: u16) -> Result<Box<dyn Stream>, SshError> {
    let stream = timeout(CONNECT, tokio::net::TcpStream::connect((address, port)))
        .await
        .map_err(|_elapsed| unreachable(address, port, format!("timed out after {} s", CONNECT.as_secs())))?
        .map_err(|error| unreachable(address, port, error.to_string()))?;
    Ok(Box::new(stream))
}

/// From the last host to the next one.
async fn next(from: Option<&Handle<Keys>>, address: &str, port: u16) -> Result<Box<dyn Stream>, SshError> {
    let Some(from) = from else { return straight(address, port).await };
    let opened = from.channel_open_direct_tcpip(address, port.into(), "127.0.0.1", 0);
    let channel = timeout(CONNECT, opened)
        .await
        .map_err(|_elapsed| unreachable(address, port, "the connection from the jump host timed out"))?
        .map_err(|error| unreachable(address, port, format!("the jump host reports: {error}")))?;
    Ok(Box::new(channel.into_stream()))
}

/// `ProxyCommand`: SSH over the standard input and output of a command.
fn run(command: &str, address: &str, login: &Login) -> Result<(Box<dyn Stream>, Child), SshError> {
    let port = login.port.to_string();
    let mut words = String::new();
    let mut letters = command.chars();
    while let Some(letter) = letters.next() {
        match (letter, letter == '%') {
            (_, true) => match letters.next() {
                Some('h' | 'n') => words.push_str(address),
                Some('p') => words.push_str(&port),
                Some('r') => words.push_str(&login.user),
                Some(other) => words.push(other),
                None => {}
            },
            (letter, false) => words.push(letter),
        }
    }
    let failed = |why: String| unreachable(address, login.port, format!("`{words}`: {why}"));
    // A terminal sends Ctrl-C to this as well, and the steps at hand are to end over it.
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", &format!("trap '' INT; exec {words}")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = shell.kill_on_drop(true).spawn().map_err(|error| failed(error.to_string()))?;
    let (Some(output), Some(input)) = (child.stdout.take(), child.stdin.take()) else {
        return Err(failed("cannot open its stdin and stdout".to_owned()));
    };
    Ok((Box::new(tokio::io::join(output, input)), child))
}
