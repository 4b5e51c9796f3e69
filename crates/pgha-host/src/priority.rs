//! Takes the agent's CPU priority and its protection from the OOM killer away from a child: they are for the lease.

use std::path::Path;
use std::{fs, io};

use rustix::process::{Pid, getpriority_process, setpriority_process};

/// Lowers both to the default. What a unit has set below that stays.
pub fn reset(child: u32) {
    let Some(pid) = child.try_into().ok().and_then(Pid::from_raw) else { return };
    let cpu = getpriority_process(Some(pid)).and_then(|nice| setpriority_process(Some(pid), nice.max(0)));
    let memory = unprotect(Path::new(&format!("/proc/{child}/oom_score_adj")));
    if let Err(error) = cpu.map_err(io::Error::from).and(memory) {
        tracing::debug!(child, %error, "cannot reset the priority");
    }
}

fn unprotect(score: &Path) -> io::Result<()> {
    if fs::read_to_string(score)?.starts_with('-') { fs::write(score, "0") } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A process cannot get a negative score without `CAP_SYS_RESOURCE`.
    #[test]
    fn only_a_protection_is_removed() {
        let score = tempfile::NamedTempFile::new().unwrap();
        for (before, after) in [("-1000\n", "0"), ("500\n", "500\n")] {
            fs::write(score.path(), before).unwrap();
            unprotect(score.path()).unwrap();
            assert_eq!(fs::read_to_string(score.path()).unwrap(), after);
        }
    }
}
