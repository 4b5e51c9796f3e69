//! Keeps the files with passwords and keys out of git. Lines are only ever appended to a `.gitignore`.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;

const HEADER: &str = "# Passwords, keys and logs of pgha-install";

/// They also match backups, editors' copies, the output of `monitoring`, and what an interrupted write leaves behind.
const CREDENTIALS: [&str; 7] =
    ["*.secrets.toml*", "*.pki", "*.pki.*", "agents.password", "haproxy.password", "client.key", ".tmp??????"];

/// Ignores the credentials in the directory of `file`, and below it.
pub(crate) fn credentials_beside(file: &Path) -> io::Result<()> {
    add(&file.with_file_name(".gitignore"), &CREDENTIALS)
}

/// The same, and the log itself with its predecessor.
pub(crate) fn log_and_credentials(log: &Path) -> io::Result<()> {
    let name = log.file_name().unwrap_or_default().to_string_lossy();
    let pattern = format!("/{}*", name.replace(|char: char| char.is_control() || r"\*[".contains(char), "?"));
    add(&log.with_file_name(".gitignore"), &[&CREDENTIALS[..], &[pattern.as_str()]].concat())
}

/// Ignores all of a directory, also in a copy of another name.
pub(crate) fn everything_in(directory: &Path) -> io::Result<()> {
    add(&directory.join(".gitignore"), &["*"])
}

/// A pattern that the file has is not repeated, so an exception that the user has put after it stays in force.
fn add(path: &Path, patterns: &[&str]) -> io::Result<()> {
    let append = || {
        if path.is_symlink() {
            return Err(io::Error::other("git does not read a symbolic link; replace it with a copy"));
        }
        let bytes = if path.exists() { fs::read(path)? } else { Vec::new() };
        let text = String::from_utf8_lossy(&bytes);
        let lacks = |line: &&str| text.lines().all(|other| other != *line);
        if !patterns.iter().any(lacks) {
            return Ok(());
        }
        let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        let lines: Vec<&str> = [HEADER].iter().chain(patterns).copied().filter(lacks).collect();
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        file.write_all(format!("{start}{}\n", lines.join("\n")).as_bytes())
    };
    append().map_err(|error| io::Error::new(error.kind(), format!("cannot update {}: {error}", path.display())))
}
