//! Resolves the real path of the data directory. If the configured path is a mount point or a symbolic link, the data
//! is in a subdirectory.
//!
//! A clone could not replace a mount point, and `pg_basebackup` would fail on its `lost+found` (see "Creating a
//! Database Cluster" in the PostgreSQL manual). It could not replace a link's target either, whose parent directory
//! belongs to another user.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The directory in a mount point, or where a link leads.
pub const INSIDE: &str = "data";

/// The real data directory for a configured path.
pub fn effective(configured: &Path) -> PathBuf {
    let real = real(configured);
    let inside = real.join(INSIDE);
    let is_data = |directory: &Path| directory.join("PG_VERSION").exists();
    let stays = configured.is_symlink() || is_mount_point(&real);
    // Data that lies right in it is used where it is.
    if stays && (is_data(&inside) || !is_data(&real)) { inside } else { real }
}

/// Why no data may be put at `used` any more: `configured` now leads to another disk, or to none.
pub fn moved(configured: &Path, used: &Path) -> Option<String> {
    let leads_nowhere = configured.is_symlink() && !configured.exists();
    if leads_nowhere {
        let target = std::fs::read_link(configured).unwrap_or_default();
        return Some(format!(
            "{} links to {}, which does not exist: is its disk mounted?",
            configured.display(),
            target.display()
        ));
    }
    let now = effective(configured);
    if now != used {
        return Some(format!(
            "the data directory is now {} instead of {}: restart the agent",
            now.display(),
            used.display()
        ));
    }
    is_mount_point(used).then(|| {
        format!(
            "{used} is a mount point that holds the data directly, so a clone cannot replace it: stop the agent, move that data into \
             {used}/{INSIDE}, and start the agent",
            used = used.display()
        )
    })
}

/// Without links, also where it is not there yet.
fn real(path: &Path) -> PathBuf {
    std::fs::canonicalize(path).unwrap_or_else(|_| match (path.parent().map(std::fs::canonicalize), path.file_name()) {
        (Some(Ok(parent)), Some(name)) => parent.join(name),
        _ => path.to_path_buf(),
    })
}

fn is_mount_point(directory: &Path) -> bool {
    let device = |path: &Path| -> io::Result<u64> { Ok(path.metadata()?.dev()) };
    let parent = directory.parent().map(device);
    matches!((device(directory), parent), (Ok(own), Some(Ok(parent))) if own != parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_followed() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let (link, target) = (root.join("link"), root.join("target"));
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert!(moved(&link, &link).is_some_and(|why| why.contains("is its disk mounted?")));
        std::fs::create_dir(&target).unwrap();
        assert_eq!(effective(&link), target.join("data"));
        assert_eq!(moved(&link, &target.join("data")), None);
        assert!(moved(&link, &root.join("other")).is_some_and(|why| why.contains("restart the agent")));
        // What is not there yet will be.
        let new = dir.path().join("link/new");
        assert_eq!(effective(&new), target.join("new"));
        std::fs::create_dir(&new).unwrap();
        assert_eq!(moved(&new, &target.join("new")), None);
        // Somebody has made a link to data that was there.
        std::fs::write(target.join("PG_VERSION"), "15\n").unwrap();
        assert_eq!(effective(&link), target);
    }

    #[test]
    fn a_mount_point_has_the_data_in_a_directory_of_its_own() {
        // Everybody has this one.
        assert_eq!(effective(Path::new("/proc")), Path::new("/proc/data"));
        assert_eq!(moved(Path::new("/proc"), Path::new("/proc/data")), None);
    }
}
