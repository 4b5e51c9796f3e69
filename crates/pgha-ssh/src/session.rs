//! Runs commands on a host over SSH, always as root.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::time::Duration;

use russh::client;
use russh::{Channel, ChannelMsg, ChannelStream, Disconnect};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::connection::Trust;
use super::error::SshError;
use super::keyring::Keyring;
use super::output::{BEGIN, Output, Stream};
use super::route::{Connection, connect};
use super::sudo;
use super::target::Target;
use super::terminal::{self, Terminal};

/// Red Hat's sudo drops the directory of pgha's programs from `PATH`, which systemd has for the units.
const LOCAL_PROGRAMS: &str = "case $PATH in */usr/local/bin*) ;; *) PATH=/usr/local/bin:$PATH ;; esac; ";

/// The SSH connections to one host.
pub struct Session {
    target: Target,
    trust: Trust,
    keyring: Keyring,
    /// Usually one; more if the host limits the number of concurrent commands on a connection.
    connections: Mutex<Vec<Connection>>,
    /// The password for `sudo`, if this host needs one.
    password: OnceLock<String>,
    /// Set once `sudo` has rejected that password. More attempts could lock the account.
    rejection: OnceLock<String>,
    /// Shell code that sets the environment of each script.
    exports: String,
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
    /// For a command whose first output has been read.
    fn begun() -> Self {
        Self { stdout: Stream::begun(), ..Self::default() }
    }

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

    /// Receives until `is_done`. Returns false if the command ends first.
    async fn until(
        &mut self,
        channel: &mut Channel<client::Msg>,
        timeout: Duration,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<bool, SshError> {
        let deadline = Instant::now() + timeout;
        while !is_done(self) {
            let message = tokio::time::timeout_at(deadline, channel.wait()).await;
            let Some(message) = message.map_err(|_elapsed| SshError::Timeout(timeout))? else { return Ok(false) };
            self.take(message);
        }
        Ok(true)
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
            rejection: OnceLock::new(),
            exports: String::new(),
        })
    }

    /// Gives all scripts this environment variable, whose value must not be secret.
    #[must_use]
    pub fn exporting(self, name: &str, value: &str) -> Self {
        Self { exports: format!("{}export {name}={}; ", self.exports, quote(value)), ..self }
    }

    /// Opens an independent session to the same host.
    pub async fn duplicate(&self) -> Result<Self, SshError> {
        let session = Self::connect(self.target.clone(), &self.trust, &self.keyring).await?;
        let exports = self.exports.clone();
        Ok(Self { password: self.password.clone(), rejection: self.rejection.clone(), exports, ..session })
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
        let (channel, mut received) = self.start(script, None, timeout).await?;
        let (mut messages, requests) = channel.split();
        let send = async {
            // A command that exits without reading its input closes the channel. Its exit status is the better error.
            let _closed_early = requests.data(input).await;
            let _closed_early = requests.eof().await;
        };
        let receive = async {
            // The server sends exit status, EOF and close in any order, so read to the end.
            while let Some(message) =
                tokio::time::timeout(timeout, messages.wait()).await.map_err(|_elapsed| SshError::Timeout(timeout))?
            {
                received.take(message);
                while let Some(line) = received.stdout.next_line() {
                    on_line(&line);
                }
            }
            Ok::<_, SshError>(())
        };
        while_sending(send, receive).await?;
        self.output(&received)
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

    /// Runs a shell script as root on this process's standard streams, and returns its exit status.
    ///
    /// A command must have run before, so that the password for `sudo` is known. `timeout` limits only the start.
    pub async fn attach(&self, script: &str, terminal: Option<Terminal>, timeout: Duration) -> Result<u32, SshError> {
        let (mut channel, mut received) = self.start(script, terminal, timeout).await?;
        let has_begun = |it: &Received| it.stdout.has_begun() && (terminal.is_some() || it.stderr.has_begun());
        if !received.until(&mut channel, timeout, has_begun).await? {
            return Err(self.refused(&received));
        }
        terminal::print(std::io::stdout(), received.stdout.output());
        terminal::print(std::io::stderr(), received.stderr.output());
        let status = terminal::relay(channel, terminal.is_some()).await?.or(received.status);
        status.ok_or_else(|| SshError::Broken("the command ended without an exit status".to_owned()))
    }

    /// Feeds the output of `script` to `sink_script` on another session, and passes the size of each part to `on_part`.
    ///
    /// It ends with `sink_script`. Returns the results of both; `script` has none if it is still running then.
    pub async fn pipe(
        &self,
        script: &str,
        sink: &Self,
        sink_script: &str,
        start_timeout: Duration,
        mut on_part: impl FnMut(usize),
    ) -> Result<(Option<Output>, Output), SshError> {
        let start = async |session: &Self, script: &str| {
            let script = format!("echo ready; read -r _; {script}");
            let started = Box::pin(session.start_until(&script, b"ready\n", start_timeout)).await?;
            let channel = started.map_err(|output| SshError::Broken(output.error_summary()))?;
            channel.data(&b"\n"[..]).await?;
            Ok::<_, SshError>(channel.split())
        };
        let (mut from_source, to_source) = start(self, script).await?;
        let (mut from_sink, to_sink) = start(sink, sink_script).await?;
        let (mut source, mut received) = (Received::begun(), Received::begun());
        let send = async {
            while let Some(message) = from_source.wait().await {
                match message {
                    ChannelMsg::Data { data } => {
                        on_part(data.len());
                        let _closed_early = to_sink.data(&data[..]).await;
                    }
                    other => source.take(other),
                }
            }
            let _closed_early = to_sink.eof().await;
        };
        let receive = async {
            while let Some(message) = from_sink.wait().await {
                received.take(message);
            }
        };
        Box::pin(while_sending(send, receive)).await;
        // Its connection is blocked while data waits to be read.
        drop(from_source);
        let _closed = to_source.close().await;
        Ok((self.output(&source).ok(), sink.output(&received)?))
    }

    /// Starts a script, and waits for its first `line`.
    async fn start_until(&self, script: &str, line: &[u8], timeout: Duration) -> Result<Started, SshError> {
        match self.start_until_once(script, line, timeout).await {
            Err(error) if self.learns_password(&error).await => self.start_until_once(script, line, timeout).await,
            result => result,
        }
    }

    async fn start_until_once(&self, script: &str, line: &[u8], timeout: Duration) -> Result<Started, SshError> {
        let (mut channel, mut received) = self.start(script, None, timeout).await?;
        let has_line = |it: &Received| it.stdout.has_begun() && it.stdout.output().starts_with(line);
        if received.until(&mut channel, timeout, has_line).await? {
            Ok(Ok(channel))
        } else {
            self.output(&received).map(Err)
        }
    }

    /// Disconnects.
    pub async fn close(&self) {
        for connection in self.connections.lock().await.iter() {
            // The work is done, so it does not matter if the host is gone.
            let _gone = connection.handle.disconnect(Disconnect::ByApplication, "", "en").await;
        }
    }

    /// Whether `sudo` refused a command, and there is a password to try. Only its wording would tell why it refused.
    async fn learns_password(&self, error: &SshError) -> bool {
        if !matches!(error, SshError::NoSudo { may_need_password: true, .. }) {
            return false;
        }
        let Some(password) = self.keyring.sudo(&self.target.login.user).await else { return false };
        self.password.get_or_init(|| password);
        true
    }

    /// Starts a script. If `sudo` needs a password, this waits for its verdict, so that it never reads the script's input.
    async fn start(
        &self,
        script: &str,
        terminal: Option<Terminal>,
        timeout: Duration,
    ) -> Result<(Channel<client::Msg>, Received), SshError> {
        if let Some(why) = self.rejection.get().cloned() {
            return Err(SshError::NoSudo { user: self.target.login.user.clone(), why, may_need_password: false });
        }
        let (mut channel, mut received) = (self.channel().await?, Received::default());
        let password = self.password.get();
        let sudo = if self.target.login.sudo { sudo::prefix(password.is_some()) } else { String::new() };
        let mut begin = BEGIN.to_owned();
        if let Some(terminal) = terminal {
            terminal.request(&channel).await?;
            // A terminal has only one stream.
            begin = format!("{{ {BEGIN}}} 2>/dev/null; ");
        }
        let script = format!("{begin}{LOCAL_PROGRAMS}{}{script}", self.exports);
        channel.exec(true, format!("{sudo}/bin/sh -c {}", quote(&script))).await?;
        let Some(password) = password else { return Ok((channel, received)) };
        if terminal.is_some() {
            // Since version 1.9.17, `sudo` discards what a terminal has received before its prompt.
            let is_ready = |it: &Received| it.stdout.has_begun() || sudo::has_prompted(&it.stdout.text());
            Box::pin(received.until(&mut channel, timeout, is_ready)).await?;
            if received.stdout.has_begun() {
                return Ok((channel, received));
            }
        }
        let mut input = Box::pin(channel.make_writer());
        let send = async {
            let _closed_early = input.write_all(format!("{password}\n").as_bytes()).await;
        };
        let has_verdict = |it: &Received| it.stdout.has_begun() || sudo::prompts_again(&it.stderr.text());
        Box::pin(while_sending(send, received.until(&mut channel, timeout, has_verdict))).await?;
        if received.stdout.has_begun() {
            return Ok((channel, received));
        }
        let _closed_early = channel.eof().await;
        let refusal = self.refused(&received);
        if let SshError::NoSudo { why, .. } = &refusal
            && sudo::prompts_again(&received.stderr.text())
        {
            self.rejection.get_or_init(|| why.clone());
        }
        Err(refusal)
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
        if !received.stdout.has_begun() {
            return Err(self.refused(received));
        }
        Ok(Output { status, stdout: received.stdout.text(), stderr: received.stderr.text() })
    }

    /// Why a command never started: `sudo` refused it, or the account cannot run commands.
    fn refused(&self, received: &Received) -> SshError {
        let user = self.target.login.user.clone();
        let (stderr, stdout) = (received.stderr.text(), received.stdout.text());
        if let Some(why) = sudo::refusal(&stderr) {
            let may_need_password = received.status == Some(sudo::REFUSED) && !sudo::has_prompted(&stderr);
            return SshError::NoSudo { user, why, may_need_password };
        }
        let last = stderr.lines().chain(stdout.lines()).rfind(|line| !line.trim().is_empty());
        SshError::NoCommands { user, why: last.unwrap_or("no output").trim().to_owned() }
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
