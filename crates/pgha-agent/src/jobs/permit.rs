//! A job's permission to start PostgreSQL or to make it writable.
//!
//! The HA loop revokes it when it cancels the job, and then knows whether the job may already have acted: use and
//! revocation change one atomic value, so only one of them can come first.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use super::error::JobError;

const UNUSED: u8 = 0;
const USED: u8 = 1;
const REVOKED: u8 = 2;

#[derive(Debug, Clone, Default)]
pub(crate) struct Permit(Arc<AtomicU8>);

impl Permit {
    /// Uses the permit. Call it right before the start or the promotion.
    pub(super) fn act(&self) -> Result<(), JobError> {
        match self.0.compare_exchange(UNUSED, USED, Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) | Err(USED) => Ok(()),
            Err(_) => Err(JobError::canceled()),
        }
    }

    /// Revokes the permit, unless it has been used.
    pub(super) fn revoke(&self) {
        let _used = self.0.compare_exchange(UNUSED, REVOKED, Ordering::AcqRel, Ordering::Acquire);
    }

    /// Whether the permit is unused and can never be used.
    pub(super) fn is_revoked(&self) -> bool {
        self.0.load(Ordering::Acquire) == REVOKED
    }
}
