//! Targets from before a major upgrade. Each version has its own backups and timelines, and no WAL leads from one to the next.

use std::iter;

use jiff::Timestamp;

use super::catalog::Backup;
use super::listing::Listing;
use super::plan::Route;
use super::refusal::{Cause, Refusal};
use super::target::{Request, Target};
use crate::postgres::version::PgVersion;
use crate::types::lsn::Lsn;

impl Listing {
    /// Like [`Self::routes`], but also from the backups of earlier versions.
    pub fn routes_of_any_version(
        &self,
        request: &Request,
        now: Timestamp,
        written: Option<Lsn>,
    ) -> Result<(Route, Vec<Route>), Refusal> {
        let target = &request.target;
        let own = self.routes(request, now, written).map_err(|refusal| self.explain(refusal, target));
        let others = self.earlier.iter().flat_map(|it| it.earlier_routes(request, now).unwrap_or_default());
        let mut routes: Vec<Route> = match (target, &own) {
            (Target::Time(at), _) => match self.earlier_at(*at) {
                Some(earlier) => earlier.earlier_routes(request, now)?,
                None => Vec::new(),
            },
            // Their positions are unknown, so the search continues in the earlier versions.
            (Target::Xid(_) | Target::Name(_), Ok((first, rest))) if !request.in_place => {
                iter::once(first).chain(rest).cloned().chain(others).collect()
            }
            // `pg_upgrade` continues the WAL positions and transaction IDs.
            (Target::Lsn(_) | Target::Xid(_) | Target::Name(_), Err(refusal))
                if lacks_backup(refusal) || refusal.cause == Cause::UnknownTimeline =>
            {
                others.collect()
            }
            _ => Vec::new(),
        };
        if routes.is_empty() { own } else { Ok((routes.remove(0), routes)) }
    }

    /// For a new cluster of this version: becomes the listing of that version, if it is an earlier one and may have the target.
    pub fn select(&mut self, version: PgVersion, target: &Target) {
        let has_version = |listing: &&Self| listing.version == Some(version);
        let earlier = match target {
            Target::Time(at) => self.earlier_at(*at).filter(has_version),
            _ => self.earlier.iter().find(has_version).filter(|_| self.version != Some(version)),
        };
        if let Some(earlier) = earlier.cloned() {
            *self = earlier;
        }
    }

    /// A time belongs to the version that archived the next segment. After a revert, that is not in the order of the versions.
    fn earlier_at(&self, at: Timestamp) -> Option<&Self> {
        let next = |listing: &Self| {
            let times = listing.repositories.iter().flat_map(|repository| repository.segments.values());
            times.map(|time| time.as_second()).filter(|second| *second >= at.as_second()).min()
        };
        let (second, earlier) = self.earlier.iter().filter_map(|it| Some((next(it)?, it))).min_by_key(|it| it.0)?;
        next(self).is_none_or(|own| second < own).then_some(earlier)
    }

    fn earlier_routes(&self, request: &Request, now: Timestamp) -> Result<Vec<Route>, Refusal> {
        let (first, rest) = self.routes(request, now, None).map_err(|mut refusal| {
            if refusal.cause == Cause::NoBackup {
                refusal.message = format!("the major version that the cluster had at {} has no backup", request.target);
            }
            refusal
        })?;
        Ok(iter::once(first).chain(rest).map(|route| Route { earlier_version: self.version, ..route }).collect())
    }

    /// Names the upgrade as the reason why the current version has no backup before the target.
    fn explain(&self, mut refusal: Refusal, target: &Target) -> Refusal {
        let Some(version) = self.version.filter(|_| lacks_backup(&refusal) && !self.earlier.is_empty()) else {
            return refusal;
        };
        let is_before = |backup: &Backup| !matches!(target, Target::Lsn(at) if *at < backup.stop_lsn);
        let mut earlier = self.earlier.iter().flat_map(|it| &it.repositories).flat_map(|it| &it.backups);
        if earlier.any(is_before) {
            refusal.message = format!(
                "{target} is between the major upgrade and the first backup of PostgreSQL {version}, and recovery cannot cross \
                 an upgrade{}",
                if refusal.cause == Cause::NoBackup { "; take a backup with `pghactl backup`" } else { "" }
            );
        }
        refusal
    }
}

fn lacks_backup(refusal: &Refusal) -> bool {
    matches!(refusal.cause, Cause::NoBackup | Cause::BeforeWindow)
}
