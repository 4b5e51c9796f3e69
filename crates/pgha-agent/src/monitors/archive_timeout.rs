//! An archive that says nothing keeps no standby from a leader that could send it WAL.
//!
//! Recovery asks the archive whenever a stream or a timeline ends, and connects to nobody until that answers
//! ([`crate::postgres::config::restore_gate`]). The gate spares it the usual questions, for some seconds. Any other one is ended here.

use pgha_core::types::lsn::Lsn;
use pgha_core::types::time::{Instant, Millis};

/// An archive that is well hands out a segment within this.
const PATIENCE: Millis = Millis::from_secs(3);

/// How long recovery has waited for the archive, and how long it may.
#[derive(Debug)]
pub(crate) struct ArchiveWait {
    /// Where replay stands, and when it was first seen waiting there.
    began: Option<(Lsn, Instant)>,
    patience: Millis,
}

impl ArchiveWait {
    pub(crate) fn new() -> Self {
        Self { began: None, patience: PATIENCE }
    }

    /// Recovery waits for the archive, with replay at this position. Gives the patience that is over, if it is.
    ///
    /// The patience doubles each time: the leader may lack the WAL, and then the archive is needed, however slow it is.
    pub(crate) fn goes_on(&mut self, replayed: Lsn, now: Instant) -> Option<Millis> {
        let since = self.began.filter(|(position, _)| *position == replayed).map_or(now, |(_, since)| since);
        let patience = self.patience;
        if now.since(since) < patience {
            self.began = Some((replayed, since));
            return None;
        }
        *self = Self { began: None, patience: patience + patience };
        Some(patience)
    }

    /// Recovery does something else.
    pub(crate) fn ends(&mut self, is_streaming: bool) {
        *self = Self { began: None, patience: if is_streaming { PATIENCE } else { self.patience } };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a question is ended, with one look a second.
    fn ended(wait: &mut ArchiveWait, seconds: std::ops::Range<u64>, replayed: impl Fn(u64) -> u64) -> Vec<u64> {
        let at = |second| Instant::default() + Millis::from_secs(second);
        seconds.filter(|second| wait.goes_on(Lsn(replayed(*second)), at(*second)).is_some()).collect()
    }

    #[test]
    fn an_archive_that_brings_wal_is_left_alone() {
        assert_eq!(ended(&mut ArchiveWait::new(), 0..60, |second| second / 3), [0; 0]);
    }

    #[test]
    fn a_slow_archive_gets_more_time_until_the_standby_streams() {
        let mut wait = ArchiveWait::new();
        assert_eq!(ended(&mut wait, 0..11, |_| 7), [3, 10]);
        wait.ends(false);
        assert_eq!(ended(&mut wait, 20..80, |second| second / 10), [0; 0]);
        wait.ends(true);
        assert_eq!(ended(&mut wait, 90..95, |_| 9), [93]);
    }
}
