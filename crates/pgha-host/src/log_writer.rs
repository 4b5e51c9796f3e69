//! Writes log lines without waiting for journald, which must not delay a lease renewal or a fence.
//!
//! The only queue is the socket's buffer, which systemd sets to 16 MiB. It needs no locked memory and outlives the process.

use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, send};

/// Takes one whole line per write. If a socket is full, it drops the line, and logs the count before the next one that fits.
pub(crate) struct LogWriter<'a, W> {
    output: W,
    dropped: &'a AtomicU64,
}

pub(crate) fn stderr() -> LogWriter<'static, io::Stderr> {
    static DROPPED: AtomicU64 = AtomicU64::new(0);
    LogWriter { output: io::stderr(), dropped: &DROPPED }
}

impl<W: Write + AsRawFd> LogWriter<'_, W> {
    /// Returns whether all of it was written.
    fn offer(&mut self, line: &[u8]) -> bool {
        match send(self.output.as_raw_fd(), line, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL) {
            Err(Errno::ENOTSOCK) => self.output.write_all(line).is_ok(),
            sent => sent == Ok(line.len()),
        }
    }
}

impl<W: Write + AsRawFd> Write for LogWriter<'_, W> {
    /// Never fails, because the subscriber would report that with a blocking write.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let dropped = self.dropped.swap(0, Ordering::Relaxed);
        // The first newline ends a line that was cut off. journald ignores empty lines.
        let notice = || format!("\n WARN dropped {dropped} log lines that could not be written\n");
        if dropped > 0 && !self.offer(notice().as_bytes()) {
            self.dropped.fetch_add(dropped + 1, Ordering::Relaxed);
        } else if !self.offer(line) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn every_line_arrives_or_is_counted() {
        const LINES: usize = 100_000;
        let (output, mut journal) = UnixStream::pair().unwrap();
        let dropped = AtomicU64::new(0);
        let mut writer = LogWriter { output, dropped: &dropped };
        for _ in 0..LINES {
            writer.write_all(b"x\n").unwrap();
        }
        journal.set_nonblocking(true).unwrap();
        let mut read = || {
            let mut bytes = Vec::new();
            assert_eq!(journal.read_to_end(&mut bytes).unwrap_err().kind(), io::ErrorKind::WouldBlock);
            String::from_utf8(bytes).unwrap()
        };
        let missing = LINES - read().lines().count();
        writer.write_all(b"y\n").unwrap();
        writer.write_all(b"z\n").unwrap();
        assert_eq!(read(), format!("\n WARN dropped {missing} log lines that could not be written\ny\nz\n"));
    }

    #[test]
    fn a_file_is_written_as_usual() {
        let file = tempfile::NamedTempFile::new().unwrap();
        LogWriter { output: file.reopen().unwrap(), dropped: &AtomicU64::new(0) }.write_all(b"x\n").unwrap();
        assert_eq!(std::fs::read_to_string(file.path()).unwrap(), "x\n");
    }
}
