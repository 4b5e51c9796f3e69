//! Whether a repository needs a full backup because it got no WAL while its site followed the other one.

use crate::types::lsn::{Timeline, TimelineHistory};
use crate::wire::site::{Generation, Parity, SiteRecord};

/// The first timeline after the site's last promotion, if its last full backup is from before that. `history` is that of the
/// primary's `timeline`.
pub fn promotion_without_backup(
    site: &SiteRecord,
    history: &TimelineHistory,
    timeline: Timeline,
    last_full: Option<Timeline>,
) -> Option<Timeline> {
    // The first site has used IDs of both parities before it got a second one.
    if site.parity == Parity::Odd && site.generation <= Generation(1) {
        return None;
    }
    let newest_first = [timeline].into_iter().chain(history.0.iter().rev().map(|switch| switch.parent));
    newest_first.take_while(|it| site.parity.timeline_from(*it) == *it).min().filter(|first| last_full < Some(*first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::site::Mode;

    #[test]
    fn one_full_backup_is_due_after_a_promotion_and_none_after_a_failover() {
        let history = TimelineHistory::parse("1\t0/1\tx\n12\t0/2\tx\n13\t0/3\tx\n").unwrap();
        let due = |generation, full: Option<u32>| {
            let site = SiteRecord::new(Mode::Primary, Generation(generation), Parity::Odd);
            promotion_without_backup(&site, &history, Timeline(15), full.map(Timeline))
        };
        assert_eq!([None, Some(1), Some(3)].map(|full| due(3, full)), [Some(Timeline(13)); 3]);
        assert_eq!([Some(13), Some(15)].map(|full| due(3, full)), [None; 2]);
        assert_eq!(due(1, Some(1)), None, "it has never followed");
    }
}
