//! What keeps a member from accepting writes or leading when it must not: lease file, kernel watchdog, failsafe promise.

pub(crate) mod failsafe_promise;
pub(crate) mod lease_record;
pub(crate) mod watchdog;
