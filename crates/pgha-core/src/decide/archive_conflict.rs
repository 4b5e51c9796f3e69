//! What to do if WAL archiving fails because the archive has a file of the same name with other content.
//!
//! PostgreSQL retries that file forever and archives nothing after it. The archive's file is never replaced.

use std::path::Path;

/// Saved files must not fill the state directory's disk. Further conflicts block archiving until these are removed.
const MAX_SAVED: usize = 32;

/// What the archive has under the name of the file that could not be archived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchivedFile {
    /// Nothing.
    Missing,
    /// The same content.
    Identical,
    /// A segment with the same WAL, and other bytes after its end.
    SameWal,
    /// Other content, or a damaged file.
    Different,
}

/// What happens to the local file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// There is no conflict, so PostgreSQL tries again.
    Retry,
    /// It is marked as archived; no recovery reads it.
    Skip,
    /// It is saved in the state directory, reported, and marked as archived.
    Save,
    /// It would have to be saved, but too many files are saved already.
    Blocked,
}

/// Decides about the file `name` in `pg_wal`. `saved` is the number of files that earlier conflicts have left.
pub fn resolve(name: &str, archived: ArchivedFile, saved: usize) -> Resolution {
    // The next timeline's first segment repeats the content of a partial segment, and a backup history file is informational.
    let is_unread = Path::new(name).extension().is_some_and(|it| it == "partial" || it == "backup");
    match archived {
        ArchivedFile::Missing | ArchivedFile::Identical => Resolution::Retry,
        ArchivedFile::SameWal => Resolution::Skip,
        ArchivedFile::Different if is_unread => Resolution::Skip,
        ArchivedFile::Different if saved < MAX_SAVED => Resolution::Save,
        ArchivedFile::Different => Resolution::Blocked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_no_recovery_reads_is_discarded() {
        let segment = "000000010000000000000005";
        for (name, archived, saved, expected) in [
            (segment, ArchivedFile::Missing, 0, Resolution::Retry),
            (segment, ArchivedFile::Identical, 0, Resolution::Retry),
            (segment, ArchivedFile::SameWal, MAX_SAVED, Resolution::Skip),
            (segment, ArchivedFile::Different, MAX_SAVED - 1, Resolution::Save),
            (segment, ArchivedFile::Different, MAX_SAVED, Resolution::Blocked),
            ("00000002.history", ArchivedFile::Different, 0, Resolution::Save),
            ("000000010000000000000005.partial", ArchivedFile::Different, MAX_SAVED, Resolution::Skip),
            ("000000010000000000000005.00000028.backup", ArchivedFile::Different, 0, Resolution::Skip),
        ] {
            assert_eq!(resolve(name, archived, saved), expected, "{name}");
        }
    }
}
