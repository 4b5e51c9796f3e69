//! Runs `age`, whose plugins also reach hardware tokens and key management services.

use std::io::{self, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

/// `recipients` is a file with one public key per line.
pub(super) fn encrypt(text: &str, recipients: &Path, scratch: &Path) -> Result<String, String> {
    run(Command::new("age").args(["--encrypt", "--armor", "--recipients-file"]).arg(recipients), text, scratch)
}

/// One key at a time, because age rejects them all if it does not support the type of one.
pub(super) fn decrypt(text: &str, identities: &[PathBuf], scratch: &Path) -> Result<String, String> {
    let mut failures = Vec::new();
    for identity in identities {
        match run(Command::new("age").args(["--decrypt", "--identity"]).arg(identity), text, scratch) {
            Ok(plaintext) => return Ok(plaintext),
            Err(why) => failures.push(format!("with {}: {why}", identity.display())),
        }
    }
    Err(if failures.is_empty() { "the inventory has no SSH key".to_owned() } else { failures.join("; ") })
}

/// The input is an unnamed file in `scratch`: a pipe would need a second thread.
fn run(age: &mut Command, input: &str, scratch: &Path) -> Result<String, String> {
    let mut call = || {
        let mut file = tempfile::tempfile_in(scratch)?;
        file.write_all(input.as_bytes())?;
        file.rewind()?;
        age.stdin(file).output()
    };
    let output = call().map_err(|error: io::Error| format!("cannot run age ({error}); install the package `age`"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let messages = String::from_utf8_lossy(&output.stderr);
    Err(messages.lines().next().unwrap_or_default().trim_start_matches("age: error: ").to_owned())
}
