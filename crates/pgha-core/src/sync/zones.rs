//! Whether the synchronous standbys survive the loss of the primary's zone.
//!
//! At most `quorum` of the standbys in `sync` lack a commit, and a takeover needs `quorum + 1` of them. So one condition gives
//! both durability and a failover: more than `quorum` of them are in other zones. If commits wait for `n` standbys, this means
//! that at most `n − 1` of those listed are in the primary's zone.

use std::collections::BTreeMap;

use crate::observation::Member;
use crate::types::name::{NodeName, ZoneName};
use crate::wire::SyncRecord;

/// Whether the standbys in the primary's `zone` can confirm a commit on their own. An absent standby is not taken for one of them.
pub(crate) fn is_confined(zone: Option<&ZoneName>, record: &SyncRecord, members: &BTreeMap<NodeName, Member>) -> bool {
    let outside = record.standbys.iter().filter(|name| members.get(*name).is_none_or(|it| it.is_outside(zone)));
    zone.is_some() && !record.standbys.is_empty() && outside.count() <= record.quorum
}
