//! What the data directory has been through, kept where it survives a reboot.
//!
//! Jobs write the record down before they go on, and wait for the disk. The loop waits for none: it notes what it has seen in
//! memory, and has it written behind its back ([`HistoryFile::flush`]). Nobody who reads the record waits for a write.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use pgha_core::observation::DataDirHistory;
use pgha_host::files;

/// The record and its file.
#[derive(Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
    /// What is known. Held for a moment only.
    known: Mutex<DataDirHistory>,
    /// What is on the disk. Held while the file is written.
    written: Mutex<DataDirHistory>,
}

impl HistoryFile {
    /// Opens it. An unreadable record is an error: guessing here could bless a diverged copy.
    pub(crate) fn open(state_dir: &Path) -> io::Result<Self> {
        let path = state_dir.join("past.json");
        let record = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => DataDirHistory::default(),
            Err(error) => return Err(error),
        };
        Ok(Self { path, known: Mutex::new(record), written: Mutex::new(record) })
    }

    /// What is known.
    pub(crate) fn read(&self) -> DataDirHistory {
        *lock(&self.known)
    }

    /// Takes note of what was seen: to be flushed.
    pub(crate) fn note(&self, change: impl FnOnce(&mut DataDirHistory)) {
        change(&mut lock(&self.known));
    }

    /// Whether something was noted that is not on the disk. Does not wait: as long as the file is being written there is
    /// nothing to do about it.
    pub(crate) fn is_unflushed(&self) -> bool {
        let known = *lock(&self.known);
        self.written.try_lock().is_ok_and(|written| *written != known)
    }

    /// Writes down what was noted.
    pub(crate) fn flush(&self) -> io::Result<()> {
        self.record(|_| {})
    }

    /// On the disk first, then for everybody to see.
    pub(crate) fn record(&self, change: impl Fn(&mut DataDirHistory)) -> io::Result<()> {
        let mut written = lock(&self.written);
        let mut record = *lock(&self.known);
        change(&mut record);
        if record != *written {
            files::replace(&self.path, &serde_json::to_vec(&record)?)?;
            *written = record;
        }
        // More may have been noted meanwhile.
        change(&mut lock(&self.known));
        Ok(())
    }
}

/// What they keep is whole at every moment, whoever panicked.
fn lock(record: &Mutex<DataDirHistory>) -> MutexGuard<'_, DataDirHistory> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use pgha_core::types::lsn::Timeline;
    use pgha_core::types::name::Epoch;

    use super::*;

    #[test]
    fn what_was_noted_is_seen_at_once_and_written_with_the_next_change() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir_history = HistoryFile::open(dir.path()).unwrap();
        data_dir_history.note(|it| it.leads(Epoch(3)));
        assert_eq!(data_dir_history.read().last_leader_epoch, Some(Epoch(3)));
        assert_eq!(HistoryFile::open(dir.path()).unwrap().read().last_leader_epoch, None);
        data_dir_history.record(|it| it.rewinds(true)).unwrap();
        let read = HistoryFile::open(dir.path()).unwrap().read();
        assert_eq!((read.last_leader_epoch, read.rewind_unfinished), (Some(Epoch(3)), true));
        data_dir_history.note(|it| it.leads(Epoch(4)));
        assert!(data_dir_history.is_unflushed());
        data_dir_history.flush().unwrap();
        assert!(!data_dir_history.is_unflushed());
        assert_eq!(HistoryFile::open(dir.path()).unwrap().read().last_leader_epoch, Some(Epoch(4)));
    }

    #[test]
    fn the_file_of_the_first_release_is_read_completely() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"promoted_to":2,"promoting_to":3,"led_in":7,"unrecorded":true,"rewind_unfinished":true,"old_data_kept":true}"#;
        std::fs::write(dir.path().join("past.json"), text).unwrap();
        let expected = DataDirHistory {
            promoted_to: Some(Timeline(2)),
            promoting_to: Some(Timeline(3)),
            last_leader_epoch: Some(Epoch(7)),
            unrecorded: true,
            cluster: None,
            rewind_unfinished: true,
            old_data_kept: true,
        };
        assert_eq!(HistoryFile::open(dir.path()).unwrap().read(), expected);
    }

    #[test]
    fn what_could_not_be_written_is_not_seen() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir_history = HistoryFile::open(dir.path()).unwrap();
        std::fs::create_dir(dir.path().join("past.json.new")).unwrap();
        assert!(data_dir_history.record(|it| it.promotes(Epoch(3), Timeline(2))).is_err());
        assert_eq!(data_dir_history.read(), DataDirHistory::default());
    }

    /// A pipe that nobody reads stands for a disk that hangs.
    #[test]
    fn a_write_that_hangs_keeps_nobody_from_reading() {
        let dir = tempfile::tempdir().unwrap();
        let pipe = dir.path().join("past.json.new");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let data_dir_history = HistoryFile::open(dir.path()).unwrap();
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| data_dir_history.record(|it| it.rewinds(true)));
            std::thread::sleep(std::time::Duration::from_millis(50));
            data_dir_history.note(|it| it.leads(Epoch(3)));
            let seen = data_dir_history.read();
            assert_eq!((seen.last_leader_epoch, seen.rewind_unfinished), (Some(Epoch(3)), false));
            assert!(!writer.is_finished());
            // Pipes cannot be synced: the write ends with an error.
            let _ = std::fs::read(&pipe);
            assert!(writer.join().unwrap().is_err());
        });
        std::fs::remove_file(&pipe).unwrap();
        data_dir_history.flush().unwrap();
        let read = HistoryFile::open(dir.path()).unwrap().read();
        assert_eq!((read.last_leader_epoch, read.rewind_unfinished), (Some(Epoch(3)), false));
    }
}
