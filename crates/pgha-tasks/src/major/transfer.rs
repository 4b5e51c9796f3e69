//! The stream from which a standby builds its new data directory: the length of the manifest, the manifest, and its copied
//! files in order. The manifest and each file are followed by their SHA-256.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read as _, Write};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use aws_lc_rs::digest::{self, Digest, SHA256, SHA256_OUTPUT_LEN};
use pgha_core::upgrade::UpgradeState;
use pgha_postgres::system::file::at;
use serde::Deserialize;

use super::layout::{self, MANIFEST};
use super::manifest::{CopiedFile, Manifest};

/// The size of buffers. The agent's memory is locked.
pub const CHUNK: usize = 128 << 10;

/// The part of a [`Manifest`] that the sender needs. The rest grows with the number of tables, and the agent's memory is locked.
#[derive(Deserialize)]
struct Copied {
    copied: Vec<CopiedFile>,
}

/// Writes the stream of a converted primary.
pub fn send(state: &UpgradeState, sink: &mut impl Write) -> io::Result<()> {
    let new = layout::data(&state.to);
    let path = new.join(MANIFEST);
    let open = || File::open(&path).map(|it| BufReader::with_capacity(CHUNK, it)).map_err(at(&path));
    let length = path.metadata().map_err(at(&path))?.len();
    sink.write_all(&length.to_be_bytes())?;
    let checksum = copy(&mut open()?, length, sink)?;
    sink.write_all(checksum.as_ref())?;
    let Copied { copied } = serde_json::from_reader(open()?)?;
    for file in &copied {
        let path = new.join(&file.path);
        let sent = File::open(&path).and_then(|it| copy(&mut BufReader::with_capacity(CHUNK, it), file.sent, sink));
        sink.write_all(sent.map_err(at(&path))?.as_ref())?;
    }
    sink.flush()
}

/// Fills the empty new data directory, without syncing it. `wal` is the place for an external `pg_wal`.
pub(super) fn receive(state: &UpgradeState, wal: Option<&Path>, stream: &mut impl BufRead) -> anyhow::Result<()> {
    let (old, new) = (layout::data(&state.from), layout::data(&state.to));
    let manifest = read_manifest(stream).context("cannot read the primary's manifest")?;
    if let Some(path) = manifest.invalid_path(state.from.identity.version, state.to.identity.version) {
        bail!("the primary's manifest has the invalid path {path:?}");
    }
    let mode = old.metadata().map_err(at(&old))?.permissions().mode() & 0o750;
    fs::set_permissions(&new, Permissions::from_mode(mode)).map_err(at(&new))?;
    let create = |dir: &Path| fs::create_dir(dir).and_then(|()| fs::set_permissions(dir, Permissions::from_mode(mode)));
    for name in &manifest.directories {
        let (path, own) = (new.join(name), old.join(name));
        let created = match wal {
            Some(wal) if name == "pg_wal" => symlink(wal, &path).and_then(|()| create(wal)),
            // `pg_upgrade` preserves the OIDs of tablespaces.
            _ if name.starts_with("pg_tblspc/") && own.is_symlink() => symlink(fs::read_link(own)?, &path),
            _ => create(&path),
        };
        created.map_err(at(&path))?;
    }
    std::thread::scope(|scope| {
        let linking = scope.spawn(|| manifest.linked.iter().try_for_each(|relation| relation.link(&old, &new)));
        let copied = receive_files(&manifest.copied, &new, mode, stream);
        linking.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(copied)
    })
}

fn receive_files(files: &[CopiedFile], new: &Path, mode: u32, stream: &mut impl BufRead) -> anyhow::Result<()> {
    for copied in files {
        let path = new.join(&copied.path);
        let mut write = || {
            // An existing file could be a link to the old data.
            let mut file = File::create_new(&path)?;
            file.set_permissions(Permissions::from_mode(mode & 0o640))?;
            copy_verified(stream, copied.sent, &mut file)?;
            if copied.sent < copied.bytes {
                file.set_len(copied.bytes)?;
            }
            anyhow::Ok(())
        };
        write().with_context(|| format!("cannot receive {}", path.display()))?;
    }
    Ok(())
}

fn read_manifest(stream: &mut impl BufRead) -> anyhow::Result<Manifest> {
    let (mut length, mut text) = ([0; 8], Vec::new());
    stream.read_exact(&mut length)?;
    copy_verified(stream, u64::from_be_bytes(length), &mut text)?;
    Ok(serde_json::from_slice(&text)?)
}

fn copy_verified(stream: &mut impl BufRead, bytes: u64, sink: &mut impl Write) -> anyhow::Result<()> {
    let (actual, mut expected) = (copy(stream, bytes, sink)?, [0; SHA256_OUTPUT_LEN]);
    stream.read_exact(&mut expected)?;
    ensure!(actual.as_ref() == expected, "its checksum is wrong");
    Ok(())
}

fn copy(source: &mut impl BufRead, bytes: u64, sink: &mut impl Write) -> io::Result<Digest> {
    let (mut source, mut checksum) = (source.take(bytes), digest::Context::new(&SHA256));
    while source.limit() > 0 {
        let chunk = source.fill_buf()?;
        let length = chunk.len();
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        checksum.update(chunk);
        sink.write_all(chunk)?;
        source.consume(length);
    }
    Ok(checksum.finish())
}
