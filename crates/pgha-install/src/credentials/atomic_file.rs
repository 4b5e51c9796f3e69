//! A file takes the place of another as a whole: a crash leaves the old one or the new one.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::path::Path;

/// One that only its owner may read.
pub(crate) fn private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // Temporary files are made with mode 0600.
    put(path, bytes, None)
}

/// One with these permissions.
pub(crate) fn like(path: &Path, bytes: &[u8], permissions: Permissions) -> io::Result<()> {
    put(path, bytes, Some(permissions))
}

fn put(path: &Path, bytes: &[u8], permissions: Option<Permissions>) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(parent)?;
    file.write_all(bytes)?;
    if let Some(permissions) = permissions {
        file.as_file().set_permissions(permissions)?;
    }
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(parent)?.sync_all()
}
