//! What a command on a host has said, told apart from what was said before it.

/// Lines of a failed command's output that are shown.
const LAST_WORDS: usize = 12;

/// How much a command may print before the rest is thrown away.
const LIMIT: usize = 16 * 1024 * 1024;

/// Printed on both streams before a command begins.
const MARK: &[u8] = b"\n-- pgha-install --\n";

/// The start of every script. A login shell reads its start-up files before it, `sudo` warns before it, and either may print something.
pub(super) const BEGIN: &str = r"printf '\n-- pgha-install --\n'; printf '\n-- pgha-install --\n' >&2; ";

/// What a command left behind.
#[derive(Debug, Clone, Default)]
pub struct Output {
    /// Exit status; 255 when a signal ended it.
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

    /// The words of a failed command that matter: its first error, and its last words.
    pub fn complaint(&self) -> String {
        let words =
            [self.stderr.trim(), self.stdout.trim()].into_iter().find(|text| !text.is_empty()).unwrap_or("no output");
        let lines: Vec<&str> = words.lines().collect();
        let tail = lines.len().saturating_sub(LAST_WORDS);
        let first_error = lines[..tail].iter().find(|line| line.to_ascii_lowercase().contains("error"));
        first_error.into_iter().chain(&lines[tail..]).copied().collect::<Vec<_>>().join("\n")
    }
}

/// One stream of a command.
#[derive(Debug, Default)]
pub(super) struct Stream {
    bytes: Vec<u8>,
    /// Where the command's own words begin.
    begins: Option<usize>,
    /// How much of its words was heard.
    heard: usize,
}

impl Stream {
    pub(super) fn push(&mut self, data: &[u8]) {
        let room = LIMIT.saturating_sub(self.bytes.len());
        let known = self.bytes.len();
        self.bytes.extend_from_slice(&data[..data.len().min(room)]);
        if self.begins.is_none() {
            // The mark may come in two parts.
            let from = known.saturating_sub(MARK.len());
            let found = self.bytes[from..].windows(MARK.len()).position(|bytes| bytes == MARK);
            self.begins = found.map(|at| from + at + MARK.len());
        }
    }

    /// Whether the command has begun.
    pub(super) fn has_begun(&self) -> bool {
        self.begins.is_some()
    }

    /// What the command has said; before it has begun, what others have.
    pub(super) fn words(&self) -> &[u8] {
        &self.bytes[self.begins.unwrap_or(0)..]
    }

    /// The next whole line of the command's that nobody has heard.
    pub(super) fn next_line(&mut self) -> Option<String> {
        let rest = &self.bytes[self.begins? + self.heard..];
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&rest[..end]).into_owned();
        self.heard += end + 1;
        Some(line)
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(self.words()).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_complaint_begins_with_the_first_error() {
        let noise = "x\n".repeat(30);
        let output =
            Output { status: 1, stdout: "unused".to_owned(), stderr: format!("a\nError: the cause\n{noise}the end\n") };
        let said = output.complaint();
        assert!(said.starts_with("Error: the cause\nx\n") && said.ends_with("the end"), "{said}");
        assert_eq!(said.lines().count(), LAST_WORDS + 1);
    }

    #[test]
    fn what_is_said_before_the_command_is_passed_over() {
        let mut stream = Stream::default();
        stream.push(b"Welcome\n-- pgha-install --\na\nb");
        assert_eq!((stream.next_line().as_deref(), stream.next_line()), (Some("a"), None));
        let said = |parts: &[&str]| {
            let mut stream = Stream::default();
            for part in parts {
                stream.push(part.as_bytes());
            }
            (stream.has_begun(), stream.text())
        };
        assert_eq!(
            said(&["Welcome", "\n-- pgha-", "install --\nheld\n", "\n-- pgha-install --\n"]).1,
            "held\n\n-- pgha-install --\n"
        );
        assert_eq!(said(&["sudo: a password is required\n"]), (false, "sudo: a password is required\n".to_owned()));
    }

    #[test]
    fn the_shell_prints_the_mark() {
        let output = std::process::Command::new("sh").args(["-c", BEGIN]).output().unwrap();
        assert_eq!((output.stdout.as_slice(), output.stderr.as_slice()), (MARK, MARK));
    }
}
