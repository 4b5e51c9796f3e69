//! The commands that run on one host, always as root.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::time::Duration;

use russh::client;
use russh::{Channel, ChannelMsg, Disconnect};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::connection::Trust;
use super::error::SshError;
use super::keyring::Keyring;
use super::output::{BEGIN, Output, Stream};
use super::route::{Connection, connect};
use super::target::Target;

/// Connections to one host.
pub struct Session {
    target: Target,
    trust: Trust,
    keyring: Keyring,
    /// One, and as many more as the host wants for commands that run at the same time.
    connections: Mutex<Vec<Connection>>,
    /// What `sudo` asks for on this host.
    password: OnceLock<String>,
}

/// A command that runs until this is dropped.
pub struct HostLock {
    _channel: Channel<client::Msg>,
}

/// What has come from a command so far.
#[derive(Default)]
struct Received {
    status: Option<u32>,
    stdout: Stream,
    stderr: Stream,
}

impl Received {
    fn take(&mut self, message: ChannelMsg) {
        match message {
            ChannelMsg::Data { data } => self.stdout.push(&data),
            ChannelMsg::ExtendedData { data, .. } => self.stderr.push(&data),
            ChannelMsg::ExitStatus { exit_status } => self.status = Some(exit_status),
            ChannelMsg::ExitSignal { signal_name, .. } => {
                self.stderr.push(format!("terminated by signal {signal_name:?}").as_bytes());
                self.status = Some(255);
            }
            _ => {}
        }
    }
}

impl Session {
    /// Connects to a host and logs in.
    pub async fn connect(target: impl Into<Target>, trust: &Trust, keyring: &Keyring) -> Result<Self, SshError> {
        let target = target.into();
        let first = connect(&target, trust, keyring).await?;
        Ok(Self {
            target,
            trust: trust.clone(),
            keyring: keyring.clone(),
            connections: Mutex::new(vec![first]),
            password: OnceLock::new(),
        })
    }

    /// Connects again, after a host was away.
    pub async fn renew(&self) -> Result<(), SshError> {
        let first = connect(&self.target, &self.trust, &self.keyring).await?;
        *self.connections.lock().await = vec![first];
        Ok(())
    }

    /// Runs a shell script as root. Nothing secret may be in `script`: `input` is where it goes.
    ///
    /// Gives up when the command neither takes input nor prints anything for as long as `patience`.
    pub async fn run(&self, script: &str, input: &[u8], patience: Duration) -> Result<Output, SshError> {
        self.run_aloud(script, input, patience, |_line| {}).await
    }

    /// The same; `hear` gets each line of standard output when it comes.
    pub async fn run_aloud(
        &self,
        script: &str,
        input: &[u8],
        patience: Duration,
        hear: impl Fn(&str),
    ) -> Result<Output, SshError> {
        match self.run_once(script, input, patience, &hear).await {
            Err(error) if self.learns_password(&error).await => self.run_once(script, input, patience, &hear).await,
            answer => answer,
        }
    }

    async fn run_once(
        &self,
        script: &str,
        input: &[u8],
        patience: Duration,
        hear: &impl Fn(&str),
    ) -> Result<Output, SshError> {
        let (mut answers, requests) = self.start(script).await?.split();
        let send = async {
            // A command that ends without reading its input closes the channel under us: its exit status tells more.
            let _closed_early = requests.data(input).await;
            let _closed_early = requests.eof().await;
        };
        let receive = async {
            let mut received = Received::default();
            // Exit status, end of file and close come in an order of the server's choosing: read to the end.
            while let Some(message) =
                timeout(patience, answers.wait()).await.map_err(|_elapsed| SshError::Silent(patience))?
            {
                received.take(message);
                while let Some(line) = received.stdout.next_line() {
                    hear(&line);
                }
            }
            Ok::<_, SshError>(received)
        };
        let ((), received) = tokio::join!(send, receive);
        self.output(&received?)
    }

    /// Runs a shell script as root that prints one line and then waits for its standard input to end.
    ///
    /// It ends with [`HostLock`], or with the connection, however that comes about. `Err` in the result holds what a
    /// script said that ended by itself.
    pub async fn hold(&self, script: &str, patience: Duration) -> Result<Result<HostLock, Output>, SshError> {
        match self.hold_once(script, patience).await {
            Err(error) if self.learns_password(&error).await => self.hold_once(script, patience).await,
            answer => answer,
        }
    }

    async fn hold_once(&self, script: &str, patience: Duration) -> Result<Result<HostLock, Output>, SshError> {
        let mut channel = self.start(script).await?;
        let mut received = Received::default();
        let deadline = Instant::now() + patience;
        loop {
            let message = tokio::time::timeout_at(deadline, channel.wait())
                .await
                .map_err(|_elapsed| SshError::Silent(patience))?;
            let Some(message) = message else { return self.output(&received).map(Err) };
            received.take(message);
            if !received.stdout.has_begun() && received.stderr.text().contains("try again") {
                // It waits for another password.
                return Err(SshError::NoSudo {
                    user: self.target.login.user.clone(),
                    why: "incorrect password".to_owned(),
                });
            }
            if received.stdout.has_begun() && received.stdout.words().starts_with(b"held\n") {
                return Ok(Ok(HostLock { _channel: channel }));
            }
        }
    }

    /// Says good-bye.
    pub async fn close(&self) {
        for connection in self.connections.lock().await.iter() {
            // The work is done; a host that is gone by now changes nothing.
            let _gone = connection.handle.disconnect(Disconnect::ByApplication, "", "en").await;
        }
    }

    /// Whether a command has not begun for want of a password, and there is one now.
    async fn learns_password(&self, error: &SshError) -> bool {
        let wanted = matches!(error, SshError::NoSudo { why, .. } if why.contains("password is required"));
        if !wanted || self.password.get().is_some() {
            return false;
        }
        let password = self.keyring.sudo(&self.target.login.user).await;
        password.is_some_and(|password| self.password.set(password).is_ok())
    }

    async fn start(&self, script: &str) -> Result<Channel<client::Msg>, SshError> {
        let channel = self.channel().await?;
        let password = self.password.get();
        let sudo = match password {
            _ if !self.target.login.sudo => "",
            // Its words are read here, whatever language the account has.
            None => "env LC_ALL=C sudo -n -- ",
            // With `-k` it reads one for certain: a password that it does not read would become the script's input.
            Some(_) => "env LC_ALL=C sudo -k -S -p '' -- ",
        };
        channel.exec(true, format!("{sudo}/bin/sh -c {}", quote(&format!("{BEGIN}{script}")))).await?;
        if let Some(password) = password {
            channel.data(format!("{password}\n").as_bytes()).await?;
        }
        Ok(channel)
    }

    /// A way for one more command. A host may allow few on one connection (`MaxSessions` of sshd): the next has another.
    async fn channel(&self) -> Result<Channel<client::Msg>, SshError> {
        let mut connections = self.connections.lock().await;
        // Connections through a host that was rebooted have ended.
        connections.retain(|connection| !connection.handle.is_closed());
        for connection in connections.iter() {
            match connection.handle.channel_open_session().await {
                Err(russh::Error::ChannelOpenFailure(_)) => {}
                opened => return Ok(opened?),
            }
        }
        let another = connect(&self.target, &self.trust, &self.keyring).await?;
        let channel = another.handle.channel_open_session().await?;
        connections.push(another);
        Ok(channel)
    }

    /// What a command that has ended said itself.
    fn output(&self, received: &Received) -> Result<Output, SshError> {
        let status = received.status;
        let status = status.ok_or_else(|| SshError::Broken("the command ended without an exit status".to_owned()))?;
        let output = Output { status, stdout: received.stdout.text(), stderr: received.stderr.text() };
        if received.stdout.has_begun() { Ok(output) } else { Err(self.refused(&output)) }
    }

    /// Why a command never began: `sudo` or the login itself is in the way.
    fn refused(&self, output: &Output) -> SshError {
        let user = self.target.login.user.clone();
        // A warning of sudo's, which goes on after it.
        let matters = |line: &&str| !line.trim().is_empty() && !line.contains("unable to resolve host");
        let by_sudo = |line: &&str| line.contains("sudo");
        let lines = || output.stderr.lines().chain(output.stdout.lines()).filter(matters);
        let why = lines().find(by_sudo).or_else(|| lines().next_back()).unwrap_or("no output").trim().to_owned();
        if self.target.login.sudo && lines().any(|line| by_sudo(&line)) {
            SshError::NoSudo { user, why }
        } else {
            SshError::NoCommands { user, why }
        }
    }
}

/// One word of a shell command.
pub fn quote(text: &str) -> String {
    // What has a NUL byte in it can be no argument: the shell leaves the byte out.
    shlex::Quoter::new().allow_nul(true).quote(text).map(Cow::into_owned).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_survive_the_shell() {
        for word in ["/etc/pgha/agent.toml", "", "a b'c\n$x", "!`\\\"~^", "é"] {
            let script = format!("printf %s {}", quote(word));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, word.as_bytes(), "{script}");
        }
    }
}
