//! Terminal output and confirmation prompts.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::failure::Failure;

/// Prints a line on standard output.
pub(crate) fn say(line: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{line}")?;
    out.flush()
}

/// Prints a line on standard error.
pub(crate) fn warn(line: &str) -> io::Result<()> {
    writeln!(io::stderr().lock(), "pghactl: {line}")
}

/// Clears the terminal, if there is one.
pub(crate) fn clear() -> io::Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        out.write_all(b"\x1b[2J\x1b[H")?;
    }
    out.flush()
}

/// Replaces what the terminal shows, without flicker. A line with wide characters is cut off instead of wrapped.
pub(crate) fn redraw(lines: &[String]) -> io::Result<()> {
    let lines: String = lines.iter().map(|line| format!("\x1b[2K{line}\n")).collect();
    let mut out = io::stdout().lock();
    out.write_all(format!("\x1b[?7l\x1b[H{lines}\x1b[J\x1b[?7h").as_bytes())?;
    out.flush()
}

/// Asks before something is changed; `yes` answers beforehand.
pub(crate) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        return Err(Failure::Usage("cannot prompt for confirmation without a terminal; use --yes".to_owned()));
    }
    let mut out = io::stdout().lock();
    write!(out, "{question} [y/N]: ")?;
    out.flush()?;
    let mut answer = String::new();
    stdin.lock().read_line(&mut answer)?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Declined),
    }
}
