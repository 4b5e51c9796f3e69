//! Runs commands on a host over SSH, always as root.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::time::Duration;

use russh::client;
use russh::{Channel, ChannelMsg, ChannelStream, Disconnect};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::connection::Trust;
use super::error::SshError;
use super::keyring::Keyring;
use super::output::{BEGIN, Output, Stream};
use super::route::{Connection, connect};
use super::target::Target;

/// The SSH connections to one host.
pub struct Session {
    target: Target,
    trust: Trust,
    keyring: Keyring,
    /// Usually one; more if the host limits the number of concurrent commands on a connection.
    connections: Mutex<Vec<Connection>>,
    /// The password for `sudo`, if this host needs one.
    password: OnceLock<String>,
}

/// A command that runs until this is dropped.
pub struct HostLock {
    /// A bare channel would stay open until the connection ends.
    _stream: CommandStream,
}

/// The standard input and output of a running command. Dropping it closes the channel, which ends the command's input.
pub type CommandStream = ChannelStream<client::Msg>;

/// The channel of a running script, or the output of one that has exited.
type Started = Result<Channel<client::Msg>, Output>;

/// The output and exit status received so far.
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

    /// Opens an independent session to the same host.
    pub async fn duplicate(&self) -> Result<Self, SshError> {
        let session = Self::connect(self.target.clone(), &self.trust, &self.keyring).await?;
        Ok(Self { password: self.password.clone(), ..session })
    }

    /// Reconnects, for example after a reboot.
    pub async fn renew(&self) -> Result<(), SshError> {
        let first = connect(&self.target, &self.trust, &self.keyring).await?;
        *self.connections.lock().await = vec![first];
        Ok(())
    }

    /// Runs a shell script as root. `script` must not contain secrets; pass them in `input`.
    ///
    /// Fails if the command neither reads input nor prints anything for `timeout`.
    pub async fn run(&self, script: &str, input: &[u8], timeout: Duration) -> Result<Output, SshError> {
        self.run_streaming(script, input, timeout, |_line| {}).await
    }

    /// Like [`Self::run`], and passes each line of standard output to `on_line` as it arrives.
    pub async fn run_streaming(
        &self,
        script: &str,
        input: &[u8],
        timeout: Duration,
        on_line: impl Fn(&str),
    ) -> Result<Output, SshError> {
        match self.run_once(script, input, timeout, &on_line).await {
            Err(error) if self.learns_password(&error).await => self.run_once(script, input, timeout, &on_line).await,
            result => result,
        }
    }

    async fn run_once(
        &self,
        script: &str,
        input: &[u8],
        timeout: Duration,
        on_line: &impl Fn(&str),
    ) -> Result<Output, SshError> {
        let (channel, password) = self.start(script).await?;
        let (mut messages, requests) = channel.split();
        let send = async {
            // A command that exits without reading its input closes the channel. Its exit status is the better error.
            let _closed_early = requests.data(password.as_bytes().chain(input)).await;
            let _closed_early = requests.eof().await;
        };
        let receive = async {
            let mut received = Received::default();
            // The server sends exit status, EOF and close in any order, so read to the end.
            while let Some(message) =
                tokio::time::timeout(timeout, messages.wait()).await.map_err(|_elapsed| SshError::Timeout(timeout))?
            {
                received.take(message);
                while let Some(line) = received.stdout.next_line() {
                    on_line(&line);
                }
            }
            Ok::<_, SshError>(received)
        };
        self.output(&while_sending(send, receive).await?)
    }

    /// Runs a shell script as root that prints the line `held` and then waits for its standard input to end.
    ///
    /// It ends with the [`HostLock`] or with the connection. The inner error is the output of a script that exited instead.
    pub async fn hold(&self, script: &str, timeout: Duration) -> Result<Result<HostLock, Output>, SshError> {
        Ok(self
            .start_until(script, b"held\n", timeout)
            .await?
            .map(|channel| HostLock { _stream: channel.into_stream() }))
    }

    /// Runs a shell script as root that prints the line `ready`, and after that only responses to its input.
    ///
    /// The inner error is the output of a script that exited instead.
    pub async fn open_stream(
        &self,
        script: &str,
        timeout: Duration,
    ) -> Result<Result<CommandStream, Output>, SshError> {
        Ok(self.start_until(script, b"ready\n", timeout).await?.map(Channel::into_stream))
    }

    /// Starts a script, and waits for its first `line`.
    async fn start_until(&self, script: &str, line: &[u8], timeout: Duration) -> Result<Started, SshError> {
        match self.start_until_once(script, line, timeout).await {
            Err(error) if self.learns_password(&error).await => self.start_until_once(script, line, timeout).await,
            result => result,
        }
    }

    async fn start_until_once(&self, script: &str, line: &[u8], timeout: Duration) -> Result<Started, SshError> {
        let (channel, password) = self.start(script).await?;
        let mut input = Box::pin(channel.make_writer());
        let send = async {
            let _closed_early = input.write_all(password.as_bytes()).await;
        };
        while_sending(send, self.await_line(channel, line, timeout)).await
    }

    async fn await_line(
        &self,
        mut channel: Channel<client::Msg>,
        line: &[u8],
        timeout: Duration,
    ) -> Result<Started, SshError> {
        let mut received = Received::default();
        let deadline = Instant::now() + timeout;
        loop {
            let message = tokio::time::timeout_at(deadline, channel.wait())
                .await
                .map_err(|_elapsed| SshError::Timeout(timeout))?;
            let Some(message) = message else { return self.output(&received).map(Err) };
            received.take(message);
            if !received.stdout.has_begun() && received.stderr.text().contains("try again") {
                // sudo is waiting for another password.
                return Err(SshError::NoSudo {
                    user: self.target.login.user.clone(),
                    why: "incorrect password".to_owned(),
                });
            }
            if received.stdout.has_begun() && received.stdout.output().starts_with(line) {
                return Ok(Ok(channel));
            }
        }
    }

    /// Disconnects.
    pub async fn close(&self) {
        for connection in self.connections.lock().await.iter() {
            // The work is done, so it does not matter if the host is gone.
            let _gone = connection.handle.disconnect(Disconnect::ByApplication, "", "en").await;
        }
    }

    /// Whether `sudo` refused a command for lack of a password, and one has now been obtained.
    async fn learns_password(&self, error: &SshError) -> bool {
        let wanted = matches!(error, SshError::NoSudo { why, .. } if why.contains("password is required"));
        if !wanted || self.password.get().is_some() {
            return false;
        }
        let password = self.keyring.sudo(&self.target.login.user).await;
        password.is_some_and(|password| self.password.set(password).is_ok())
    }

    /// Also returns what must precede the script's input: the line with the password, if `sudo` reads one.
    async fn start(&self, script: &str) -> Result<(Channel<client::Msg>, String), SshError> {
        let channel = self.channel().await?;
        let password = self.password.get();
        let sudo = match password {
            _ if !self.target.login.sudo => "",
            // Its messages are parsed, so they must not be localized.
            None => "env LC_ALL=C sudo -n -- ",
            // `-k` makes it always read the password, which would otherwise become the script's input.
            Some(_) => "env LC_ALL=C sudo -k -S -p '' -- ",
        };
        channel.exec(true, format!("{sudo}/bin/sh -c {}", quote(&format!("{BEGIN}{script}")))).await?;
        Ok((channel, password.map(|password| format!("{password}\n")).unwrap_or_default()))
    }

    /// Opens a channel, on an additional connection if sshd's `MaxSessions` allows no more on the existing ones.
    async fn channel(&self) -> Result<Channel<client::Msg>, SshError> {
        let mut connections = self.connections.lock().await;
        // A reboot of the host or of a jump host has closed its connections.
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

    /// The output of a finished command, without that of the login shell.
    fn output(&self, received: &Received) -> Result<Output, SshError> {
        let status = received.status;
        let status = status.ok_or_else(|| SshError::Broken("the command ended without an exit status".to_owned()))?;
        let output = Output { status, stdout: received.stdout.text(), stderr: received.stderr.text() };
        if received.stdout.has_begun() { Ok(output) } else { Err(self.refused(&output)) }
    }

    /// Why a command never started: `sudo` refused it, or the account cannot run commands.
    fn refused(&self, output: &Output) -> SshError {
        let user = self.target.login.user.clone();
        // sudo continues after this warning.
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

/// Runs `send` until `receive` ends. russh never wakes a write that waits for the channel's window, even if the connection is lost.
async fn while_sending<T>(send: impl Future<Output = ()>, receive: impl Future<Output = T>) -> T {
    let send = async {
        send.await;
        std::future::pending().await
    };
    tokio::select! {
        output = receive => output,
        never = send => never,
    }
}

/// Quotes `text` as one word of a shell command.
pub fn quote(text: &str) -> String {
    // An argument cannot contain a NUL byte; the shell drops it.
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
