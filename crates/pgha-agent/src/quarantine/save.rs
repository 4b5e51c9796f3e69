//! Copies diverged and unarchived WAL into the quarantine before a rewind or a clone deletes it.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use pgha_core::types::lsn::Segment;
use pgha_host::files;

use super::divergence::DivergencePoint;
use super::layout::place;
use super::retention::make_room;
use crate::context::Context;
use crate::system::cancellation::step;

/// The disk space that the quarantine leaves free.
const LEFT_FREE: u64 = 64 << 20;

/// Durably copies the segments from the fork point on, and all unarchived ones. If space is short, the unarchived ones
/// are skipped; it fails if the diverged ones do not fit.
pub(crate) async fn save_wal(context: &Context, divergence: Option<DivergencePoint>) -> io::Result<()> {
    let wal = context.config.postgres.data_dir.join("pg_wal");
    let first = divergence.map(DivergencePoint::segment);
    let mut segments: Vec<String> = Vec::new();
    let entries = match std::fs::read_dir(&wal) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let Some(segment) = Segment::parse(&name) else { continue };
        let unarchived = wal.join("archive_status").join(format!("{name}.ready")).exists();
        if unarchived || first.is_some_and(|first| segment >= first) {
            segments.push(name);
        }
    }
    if segments.is_empty() {
        return Ok(());
    }
    // Repeated attempts to rewind use the same directory.
    segments.sort_unstable();
    let name = first.map_or_else(|| format!("unarchived-{}", segments[0]), |first| first.to_string());
    let dir = place(&context.config.state_dir).join(name);
    std::fs::create_dir_all(&dir)?;
    let length = |path: PathBuf| path.metadata().ok().map(|it| it.len());
    segments.retain(|segment| length(dir.join(segment)) != length(wal.join(segment)));
    let bytes = |segments: &[String]| segments.iter().filter_map(|segment| length(wal.join(segment))).sum::<u64>();
    make_room(context, &dir, bytes(&segments)).await;
    if bytes(&segments) > room(&dir)? {
        tracing::warn!(dir = %dir.display(), bytes = bytes(&segments), "not enough disk space to keep the unarchived WAL in quarantine");
        segments.retain(|segment| first.is_some_and(|first| Segment::parse(segment).is_some_and(|it| it >= first)));
    }
    if bytes(&segments) > room(&dir)? {
        let (bytes, dir) = (bytes(&segments), dir.display());
        return Err(io::Error::other(format!("there is no room in {dir} for {bytes} bytes of diverged WAL")));
    }
    for segment in &segments {
        let partial = dir.join(format!(".{segment}"));
        let copied = std::fs::copy(wal.join(segment), &partial).and_then(|_| File::open(&partial)?.sync_all());
        if let Err(error) = copied {
            files::remove(&partial)?;
            return Err(error);
        }
        step(|| std::fs::rename(&partial, dir.join(segment))).await?;
    }
    if let Some(divergence) = divergence {
        files::replace(&dir.join("parting.json"), &serde_json::to_vec(&divergence)?)?;
    }
    // The originals are about to be deleted.
    File::open(&dir)?.sync_all()?;
    files::sync_parent(&dir)?;
    step(|| context.quarantined.refresh()).await;
    if !segments.is_empty() {
        tracing::warn!(segments = segments.len(), dir = %dir.display(), "saved WAL that the leader may lack in quarantine");
    }
    Ok(())
}

/// The free space on the disk, minus [`LEFT_FREE`].
fn room(dir: &Path) -> io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(dir)?;
    let free = disk.blocks_available().saturating_mul(disk.fragment_size());
    Ok(free.saturating_sub(LEFT_FREE))
}
