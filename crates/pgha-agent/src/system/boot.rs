//! Identifies the current boot of the host or container, and records when an agent first ran in it.

use std::io;
use std::path::{Path, PathBuf};

use pgha_core::types::time::Instant;
use pgha_host::{clock, files};

#[derive(Debug)]
pub(crate) struct Boot {
    /// The kernel's identity of the boot.
    kernel: String,
    since: Instant,
}

impl Boot {
    /// As an earlier agent of this boot has noted it in the run directory; `None` where there was none.
    pub(crate) fn known(run_dir: &Path) -> io::Result<Option<Self>> {
        let kernel = kernel();
        match std::fs::read_to_string(file(run_dir)) {
            // A note of another boot, in a directory that has survived it, is of another clock.
            Ok(text) => {
                let since = text.split_once(' ').filter(|(of, _)| *of == kernel);
                let since = since.and_then(|(_, at)| Some(Instant(at.trim().parse().ok()?)));
                Ok(since.map(|since| Self { kernel, since }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Records the current time as the start of this boot.
    pub(crate) fn begin(run_dir: &Path) -> io::Result<Self> {
        let (kernel, since) = (kernel(), clock::now());
        files::replace(&file(run_dir), format!("{kernel} {}", since.0).as_bytes())?;
        Ok(Self { kernel, since })
    }

    /// When the first agent ran.
    pub(crate) fn since(&self) -> Instant {
        self.since
    }

    /// The identifier that is published. Containers can share the kernel's boot ID, but not the start time.
    pub(crate) fn mark(&self) -> String {
        format!("{}-{}", self.kernel, self.since.0)
    }
}

fn file(run_dir: &Path) -> PathBuf {
    run_dir.join("up-since")
}

fn kernel() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}
