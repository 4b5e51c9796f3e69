//! Reads the output of a command that prints one JSON value per line. The command waits for its reader, so memory is bounded.

use std::time::Duration;

use pgha_ssh::{CommandStream, Session};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A longer line is skipped.
const MAX_LINE: u64 = 4 << 20;

/// The last line after a success. A stream has no exit status.
const END: &str = "-- end --";

/// A running command. Dropping it closes the command's output.
pub(crate) struct JsonLines {
    reader: BufReader<CommandStream>,
    /// How long the command may be silent.
    timeout: Duration,
}

impl JsonLines {
    pub(crate) async fn start(session: &Session, command: &str, timeout: Duration) -> Result<Self, String> {
        // Output that arrives together with `ready` would be lost.
        let script = format!("echo ready; read -r _; {{ {command}; }} </dev/null 2>&1 && echo '{END}'");
        let stream = session.open_stream(&script, START_TIMEOUT).await.map_err(|error| error.to_string())?;
        let mut stream = stream.map_err(|output| output.error_summary())?;
        stream.write_all(b"\n").await.map_err(|error| error.to_string())?;
        Ok(Self { reader: BufReader::new(stream), timeout })
    }

    /// `None` after the command has succeeded. Other lines than JSON are skipped, but the last one explains a failure.
    pub(crate) async fn next(&mut self) -> Result<Option<Value>, String> {
        let mut why = "the connection was lost".to_owned();
        loop {
            let (mut line, mut limited) = (Vec::new(), (&mut self.reader).take(MAX_LINE));
            let read = tokio::time::timeout(self.timeout, limited.read_until(b'\n', &mut line)).await;
            let read = read.map_err(|_| format!("no output for {:?}", self.timeout))?;
            match (read.map_err(|error| error.to_string())?, serde_json::from_slice(&line)) {
                (0, _) => return Err(why),
                (_, Ok(value)) => return Ok(Some(value)),
                _ if line.trim_ascii_end() == END.as_bytes() => return Ok(None),
                _ => why = String::from_utf8_lossy(line.trim_ascii_end()).chars().take(200).collect(),
            }
        }
    }
}
