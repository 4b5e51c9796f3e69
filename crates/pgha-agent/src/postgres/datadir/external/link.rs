//! Resolves the symbolic links in a data directory.

use std::path::{Path, PathBuf};

/// What a link leads to, where it is one.
pub(super) fn target(link: &Path) -> Option<PathBuf> {
    std::fs::read_link(link).ok().filter(|target| target.is_absolute())
}
