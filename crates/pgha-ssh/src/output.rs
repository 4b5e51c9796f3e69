//! The output of a remote command, separated from what the login shell and `sudo` printed before it.

/// Lines of a failed command's output that are shown.
const ERROR_LINES: usize = 12;

/// Output beyond this many bytes is discarded.
const LIMIT: usize = 16 * 1024 * 1024;

/// Printed on both streams before a command begins.
const MARK: &[u8] = b"\n-- pgha-install --\n";

/// The start of every script. A login shell reads its start-up files before it, `sudo` warns before it, and either may print something.
pub(crate) const BEGIN: &str = r"printf '\n-- pgha-install --\n'; printf '\n-- pgha-install --\n' >&2; ";

/// The result of a command.
#[derive(Debug, Clone, Default)]
pub struct Output {
    /// The exit status; 255 if a signal terminated the command.
    pub status: u32,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Output {
    /// Whether the exit status is 0.
    pub fn ok(&self) -> bool {
        self.status == 0
    }

    /// The relevant output of a failed command: its first error and its last lines.
    pub fn error_summary(&self) -> String {
        let text =
            [self.stderr.trim(), self.stdout.trim()].into_iter().find(|text| !text.is_empty()).unwrap_or("no output");
        let lines: Vec<&str> = text.lines().collect();
        let tail = lines.len().saturating_sub(ERROR_LINES);
        let first_error = lines[..tail].iter().find(|line| line.to_ascii_lowercase().contains("error"));
        first_error.into_iter().chain(&lines[tail..]).copied().collect::<Vec<_>>().join("\n")
    }
}

/// One stream of a command.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    bytes: Vec<u8>,
    /// The offset after the marker.
    begins: Option<usize>,
    /// The number of bytes that `next_line` has returned.
    consumed: usize,
}

impl Stream {
    /// One whose marker has already passed.
    pub(crate) fn begun() -> Self {
        Self { begins: Some(0), ..Self::default() }
    }

    pub(crate) fn push(&mut self, data: &[u8]) {
        let room = LIMIT.saturating_sub(self.bytes.len());
        let known = self.bytes.len();
        self.bytes.extend_from_slice(&data[..data.len().min(room)]);
        if self.begins.is_none() {
            // The marker may be split across two packets.
            let from = known.saturating_sub(MARK.len());
            let found = self.bytes[from..].windows(MARK.len()).position(|bytes| bytes == MARK);
            self.begins = found.map(|at| from + at + MARK.len());
        }
    }

    /// Whether the command has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.begins.is_some()
    }

    /// The command's output, or everything received if the command has not begun.
    pub(crate) fn output(&self) -> &[u8] {
        &self.bytes[self.begins.unwrap_or(0)..]
    }

    /// The next complete line of the command's output.
    pub(crate) fn next_line(&mut self) -> Option<String> {
        let rest = &self.bytes[self.begins? + self.consumed..];
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&rest[..end]).into_owned();
        self.consumed += end + 1;
        Some(line)
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(self.output()).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_summary_begins_with_the_first_error() {
        let noise = "x\n".repeat(30);
        let output =
            Output { status: 1, stdout: "unused".to_owned(), stderr: format!("a\nError: the cause\n{noise}the end\n") };
        let printed = output.error_summary();
        assert!(printed.starts_with("Error: the cause\nx\n") && printed.ends_with("the end"), "{printed}");
        assert_eq!(printed.lines().count(), ERROR_LINES + 1);
    }

    #[test]
    fn output_before_the_marker_is_skipped() {
        let mut stream = Stream::default();
        stream.push(b"Welcome\n-- pgha-install --\na\nb");
        assert_eq!((stream.next_line().as_deref(), stream.next_line()), (Some("a"), None));
        let printed = |parts: &[&str]| {
            let mut stream = Stream::default();
            for part in parts {
                stream.push(part.as_bytes());
            }
            (stream.has_begun(), stream.text())
        };
        assert_eq!(
            printed(&["Welcome", "\n-- pgha-", "install --\nheld\n", "\n-- pgha-install --\n"]).1,
            "held\n\n-- pgha-install --\n"
        );
        assert_eq!(printed(&["sudo: a password is required\n"]), (false, "sudo: a password is required\n".to_owned()));
    }

    #[test]
    fn the_shell_prints_the_mark() {
        let output = std::process::Command::new("sh").args(["-c", BEGIN]).output().unwrap();
        assert_eq!((output.stdout.as_slice(), output.stderr.as_slice()), (MARK, MARK));
    }
}
