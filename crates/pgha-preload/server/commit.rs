//! Keeps a commit waiting for its standby, and so invisible, after a cancel or a termination (docs/internals/safety.md, C1).
//!
//! PostgreSQL ends the wait for either signal, so they are delivered after the commit instead.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use crate::phase::Phase;
use crate::postgres::{self, Hooks, Signal};

static IS_COMMITTING: AtomicBool = AtomicBool::new(false);
static DEFERRED: [AtomicBool; 2] = [AtomicBool::new(false), AtomicBool::new(false)];

/// The transaction can still abort here.
pub(crate) fn begin<H: Hooks>() {
    if !postgres::wants_synchronous_commit() || postgres::is_in_recovery() {
        return;
    }
    postgres::intercept_signals::<H>();
    IS_COMMITTING.store(true, SeqCst);
    // A signal that has already arrived would end the wait too.
    postgres::check_for_interrupts();
}

pub(crate) fn end() {
    if !IS_COMMITTING.swap(false, SeqCst) {
        return;
    }
    let was_deferred = |signal: Signal| DEFERRED[signal as usize].swap(false, SeqCst);
    // A cancel that outlives its statement could raise an error for a transaction that has committed.
    if was_deferred(Signal::Cancel) && (postgres::is_in_procedure() || !postgres::commits_wait()) {
        postgres::deliver(Signal::Cancel);
    }
    if was_deferred(Signal::Terminate) {
        postgres::deliver(Signal::Terminate);
    }
}

/// Whether PostgreSQL gets a signal now. A shutdown must end without a standby, so it stops all answers instead.
pub(crate) fn admits(signal: Signal, is_shutdown: bool) -> bool {
    if !IS_COMMITTING.load(SeqCst) {
        return true;
    }
    if is_shutdown {
        Phase::Stopping.enter();
    } else {
        DEFERRED[signal as usize].store(true, SeqCst);
    }
    is_shutdown
}
