//! Connects a remote command to this process's standard streams.

use std::io::{self, Write};

use russh::client::Msg;
use russh::{Channel, ChannelMsg, Pty};
use tokio::sync::mpsc;

use super::error::SshError;

/// The size of the operator's terminal.
#[derive(Debug, Clone, Copy)]
pub struct Terminal {
    /// Its height.
    pub rows: u16,
    /// Its width.
    pub columns: u16,
}

impl Terminal {
    /// The local terminal stays in line mode, so it does the echo and converts line ends.
    pub(crate) async fn request(self, channel: &Channel<Msg>) -> Result<(), SshError> {
        let (name, modes) = (std::env::var("TERM").unwrap_or_default(), [(Pty::ECHO, 0), (Pty::OPOST, 0)]);
        Ok(channel.request_pty(false, &name, self.columns.into(), self.rows.into(), 0, 0, &modes).await?)
    }
}

/// Prints the command's output until it ends, and returns its exit status. Only a terminal's input is passed on.
pub(crate) async fn relay(mut channel: Channel<Msg>, is_terminal: bool) -> Result<Option<u32>, SshError> {
    let (sender, mut lines) = mpsc::channel(1);
    if is_terminal {
        std::thread::spawn(move || {
            let typed = io::stdin().lines().map_while(Result::ok);
            // Ctrl-D answers a prompt with its default.
            typed.chain([String::new()]).try_for_each(|line| sender.blocking_send(line + "\n"))
        });
    } else {
        channel.eof().await?;
    }
    let mut status = None;
    loop {
        let message = tokio::select! {
            Some(line) = lines.recv() => {
                channel.data(line.as_bytes()).await?;
                continue;
            }
            message = channel.wait() => message,
        };
        let printed = match message {
            None => return Ok(status),
            Some(ChannelMsg::Data { data }) => print(io::stdout(), &data),
            Some(ChannelMsg::ExtendedData { data, .. }) => print(io::stderr(), &data),
            Some(ChannelMsg::ExitStatus { exit_status }) => {
                status = Some(exit_status);
                true
            }
            Some(_) => true,
        };
        // A reader that has left is no failure.
        if !printed {
            return Ok(Some(0));
        }
    }
}

/// Returns whether the stream is still open.
pub(crate) fn print(mut stream: impl Write, data: &[u8]) -> bool {
    stream.write_all(data).and_then(|()| stream.flush()).is_ok()
}
