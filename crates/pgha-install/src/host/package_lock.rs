//! Waits for the locks of apt and dpkg. By itself, apt waits only for those of dpkg, and does not report their holder.

use std::time::Duration;

use crate::host::remote::Remote;
use crate::host::scripts::PACKAGE_LOCK_HOLDER;
use crate::host::shell::Shell;
use crate::output::event::Failure;

const LOCKS: [&str; 3] = ["/var/lib/apt/lists/lock", "/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock"];
const ATTEMPTS: u32 = 300;
const INTERVAL: Duration = Duration::from_secs(1);
/// For one search, which reads the open files of every process.
const TIMEOUT: Duration = Duration::from_secs(330);

impl Remote<'_> {
    /// Waits up to five minutes for other package managers, and reports each new one. After that, apt reports the conflict.
    pub(crate) async fn await_package_locks(&self, step: &str, report: impl Fn(&str)) -> Result<(), Failure> {
        let (mut shell, command) = (Shell::open(self, step).await?, PACKAGE_LOCK_HOLDER.command(LOCKS));
        let mut reported = String::new();
        for _ in 0..ATTEMPTS {
            let holder = shell.run(&command, TIMEOUT).await?.stdout;
            if holder.is_empty() {
                break;
            }
            if holder != reported {
                report(&format!("waiting for {}", holder.trim_end()));
                reported = holder;
            }
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_that_has_a_lock_file_open_is_named() {
        let (file, path) = tempfile::NamedTempFile::new().unwrap().into_parts();
        let command = PACKAGE_LOCK_HOLDER.command(["/nonexistent", path.to_str().unwrap()]);
        let holder = || std::process::Command::new("sh").args(["-c", &command]).output().unwrap().stdout;
        assert!(holder().ends_with(format!(" (process {})\n", std::process::id()).as_bytes()));
        drop(file);
        assert_eq!(holder(), b"");
    }
}
