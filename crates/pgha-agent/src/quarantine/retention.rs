//! Keeps the quarantine within its size limit by deleting the oldest WAL.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pgha_host::files;

use super::layout::{directories, wal_of};
use crate::context::Context;
use crate::system::cancellation::step;

/// WAL that is not analyzed yet is protected from deletion for this long.
const TO_BE_READ: Duration = Duration::from_secs(24 * 3600);

/// Frees space before `bytes` are added to `newest`. A failure does not keep the member from rejoining.
pub(super) async fn make_room(context: &Context, newest: &Path, bytes: u64) {
    let limit = context.reloadable.current().settings.quarantine.max_bytes;
    let total = bytes + wal_of(newest).iter().map(|(_, bytes)| bytes).sum::<u64>();
    if let Err(error) = delete_oldest(&context.config.state_dir, newest, limit.saturating_sub(total)).await {
        tracing::warn!(%error, limit, "the quarantine exceeds its size limit, and its oldest WAL cannot be deleted");
    }
}

/// Keeps at most `limit` bytes of WAL besides that in `newest`, because a full disk would stop the database.
pub(super) async fn delete_oldest(state_dir: &Path, newest: &Path, limit: u64) -> io::Result<()> {
    // A deletion changes the directory's modification time, so the file's is preferred.
    let made = |dir: &PathBuf| {
        let divergence = std::fs::metadata(dir.join("parting.json")).or_else(|_| std::fs::metadata(dir));
        divergence.and_then(|it| it.modified()).ok()
    };
    let mut dirs: Vec<_> = directories(state_dir).into_iter().filter(|dir| dir != newest).collect();
    dirs.sort_by_cached_key(|dir| std::cmp::Reverse(made(dir)));
    let mut total = 0_u64;
    for dir in dirs {
        let wal = wal_of(&dir);
        let bytes = wal.iter().map(|(_, bytes)| bytes).sum::<u64>();
        total = total.saturating_add(bytes);
        let recent = made(&dir).is_some_and(|made| made.elapsed().is_ok_and(|age| age < TO_BE_READ));
        let unread = dir.join("parting.json").exists() && !dir.join("discarded.json").exists();
        if total <= limit || bytes == 0 || unread && recent {
            continue;
        }
        tracing::warn!(dir = %dir.display(), bytes, "the quarantine exceeds its size limit; deleting its oldest WAL");
        for (segment, _) in wal {
            step(|| files::remove(&segment)).await?;
        }
        if !dir.join("discarded.json").exists() {
            // Without its WAL, the directory can no longer be analyzed.
            files::remove(&dir)?;
        }
    }
    Ok(())
}
