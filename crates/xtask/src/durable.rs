//! Writes the results of long runs so that they survive a power loss.

use std::{
    fs::{File, Permissions},
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::{Context, Result};
use tempfile::NamedTempFile;

/// Replaces `path` atomically. A file that is rewritten in place can be empty after a crash.
pub(crate) fn write(path: &Path, text: &str) -> Result<()> {
    let replace = || {
        let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
        let mut file = NamedTempFile::new_in(directory)?;
        file.write_all(text.as_bytes())?;
        file.as_file().set_permissions(Permissions::from_mode(0o644))?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        File::open(directory)?.sync_all()
    };
    replace().with_context(|| format!("writing {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_former_content_is_never_truncated() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("report.md");
        write(&path, "former").unwrap();
        let former = File::open(&path).unwrap();
        write(&path, "new").unwrap();
        assert_eq!(io::read_to_string(former).unwrap(), "former");
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}
